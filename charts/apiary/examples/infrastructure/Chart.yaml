apiVersion: v2
name: apiary-infrastructure
description: The database, certificate authority and Gateway of Apiary's production example
version: 0.11.0
