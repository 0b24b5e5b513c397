apiVersion: v2
name: apiary
description: A Nostr relay for team workspaces, as a cluster of small services.
type: application
version: 0.1.0
appVersion: dev
# preStop.sleep requires Kubernetes 1.30.
kubeVersion: ">=1.30.0-0"
keywords: [nostr, relay, chat, websocket]
