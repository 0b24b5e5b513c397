apiVersion: v2
name: apiary
description: A Nostr relay for team workspaces, as a cluster of small services.
type: application
version: 0.11.0
# The release workflow sets both versions from the tag. "dev" is the tag of `make images`.
appVersion: dev
# preStop.sleep requires Kubernetes 1.30.
kubeVersion: ">=1.30.0-0"
keywords: [nostr, relay, chat, websocket]
