---
# Source: apiary/templates/agents.yaml
apiVersion: v1
kind: Namespace
metadata:
  annotations:
    owner: platform
  labels:
    app.kubernetes.io/component: agent-scout
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    pod-security.kubernetes.io/enforce: restricted
    team: chat
  name: apiary-agent-scout-45aeff
---
# Source: apiary/templates/agents.yaml
# This policy does not depend on networkPolicy.enabled, because the harness runs no turn without it.
# Helm keeps it, because a turn can still be running when the rest of the agent has been deleted.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  annotations:
    helm.sh/resource-policy: keep
    owner: platform
  labels:
    app.kubernetes.io/component: agent-scout
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  name: apiary-agent-scout
  namespace: apiary-agent-scout-45aeff
spec:
  podSelector: {}
  policyTypes: [Ingress, Egress]
---
# Source: apiary/templates/agents.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: apiary-agent-scout
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: agent-scout
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: "apiary"
      app.kubernetes.io/instance: "apiary"
      app.kubernetes.io/component: agent-scout
  policyTypes: [Ingress, Egress]
  ingress:
    - ports: [{port: 9090}]
      from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
  egress:
    - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]
    - ports:
      - port: 443
      - port: 6443
---
# Source: apiary/templates/networkpolicy.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: apiary-audit
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: audit
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: "apiary"
      app.kubernetes.io/instance: "apiary"
      app.kubernetes.io/component: audit
  policyTypes: [Ingress, Egress]
  ingress:
    - ports: [{port: 7404}]
      from:
        -
          podSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: gateway
    - ports: [{port: 9090}]
      from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
  egress:
    - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]
    - ports: [{port: 7403}]
      to:
        -
          podSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: search
    - ports: [{port: 5432}]
      to:
        - ipBlock:
            cidr: 10.1.0.0/24
    - ports: [{port: 4222}]
      to:
        - ipBlock:
            cidr: 10.2.0.0/24
    - ports:
      - port: 4317
---
# Source: apiary/templates/networkpolicy.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: apiary-fanout
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: fanout
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: "apiary"
      app.kubernetes.io/instance: "apiary"
      app.kubernetes.io/component: fanout
  policyTypes: [Ingress, Egress]
  ingress:
    - ports: [{port: 7402}]
      from:
        -
          podSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: gateway
    - ports: [{port: 9090}]
      from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
  egress:
    - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]
    - ports: [{port: 7403}]
      to:
        -
          podSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: search
    - ports: [{port: 4222}]
      to:
        - ipBlock:
            cidr: 10.2.0.0/24
    - ports:
      - port: 4317
---
# Source: apiary/templates/networkpolicy.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: apiary-gateway
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: gateway
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: "apiary"
      app.kubernetes.io/instance: "apiary"
      app.kubernetes.io/component: gateway
  policyTypes: [Ingress, Egress]
  ingress:
    - ports: [{port: 3000}]
      from:
        - podSelector: {matchLabels: {app.kubernetes.io/instance: "apiary", apiary/operator: "true"}}
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: ingress
    - ports: [{port: 9090}]
      from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
  egress:
    - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]
    - ports: [{port: 7401}]
      to:
        -
          podSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: ingest
    - ports: [{port: 7402}]
      to:
        -
          podSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: fanout
    - ports: [{port: 7403}]
      to:
        -
          podSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: search
    - ports: [{port: 7404}]
      to:
        -
          podSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: audit
    - ports: [{port: 7405}]
      to:
        -
          podSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: workflow
    - ports: [{port: 7406}]
      to:
        -
          podSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: media
    - ports: [{port: 4222}]
      to:
        - ipBlock:
            cidr: 10.2.0.0/24
    - ports:
      - port: 4317
---
# Source: apiary/templates/networkpolicy.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: apiary-ingest
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: ingest
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: "apiary"
      app.kubernetes.io/instance: "apiary"
      app.kubernetes.io/component: ingest
  policyTypes: [Ingress, Egress]
  ingress:
    - ports: [{port: 7401}]
      from:
        -
          podSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: gateway
        -
          podSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: media
        -
          podSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: workflow
        - podSelector: {matchLabels: {apiary/operator: "true"}}
    - ports: [{port: 9090}]
      from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
  egress:
    - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]
    - ports:
      - port: 443
    - ports: [{port: 5432}]
      to:
        - ipBlock:
            cidr: 10.1.0.0/24
    - ports: [{port: 4222}]
      to:
        - ipBlock:
            cidr: 10.2.0.0/24
    - ports:
      - port: 4317
---
# Source: apiary/templates/networkpolicy.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: apiary-media
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: media
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: "apiary"
      app.kubernetes.io/instance: "apiary"
      app.kubernetes.io/component: media
  policyTypes: [Ingress, Egress]
  ingress:
    - ports: [{port: 7406}]
      from:
        -
          podSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: gateway
        - podSelector: {matchLabels: {apiary/operator: "true"}}
    - ports: [{port: 9090}]
      from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
  egress:
    - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]
    - ports: [{port: 7401}]
      to:
        -
          podSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: ingest
    - ports:
      - port: 80
      - port: 443
    - ports: [{port: 5432}]
      to:
        - ipBlock:
            cidr: 10.1.0.0/24
    - ports: [{port: 4222}]
      to:
        - ipBlock:
            cidr: 10.2.0.0/24
    - ports:
      - port: 4317
---
# Source: apiary/templates/networkpolicy.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: apiary-search
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: search
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: "apiary"
      app.kubernetes.io/instance: "apiary"
      app.kubernetes.io/component: search
  policyTypes: [Ingress, Egress]
  ingress:
    - ports: [{port: 7403}]
      from:
        -
          podSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: audit
        -
          podSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: fanout
        -
          podSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: gateway
        - podSelector: {matchLabels: {apiary/operator: "true"}}
    - ports: [{port: 9090}]
      from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
  egress:
    - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]
    - ports: [{port: 5432}]
      to:
        - ipBlock:
            cidr: 10.1.0.0/24
    - ports: [{port: 4222}]
      to:
        - ipBlock:
            cidr: 10.2.0.0/24
    - ports:
      - port: 4317
---
# Source: apiary/templates/networkpolicy.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: apiary-workflow
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: workflow
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: "apiary"
      app.kubernetes.io/instance: "apiary"
      app.kubernetes.io/component: workflow
  policyTypes: [Ingress, Egress]
  ingress:
    - ports: [{port: 7405}]
      from:
        -
          podSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: gateway
    - ports: [{port: 9090}]
      from:
        - namespaceSelector:
            matchLabels:
              kubernetes.io/metadata.name: monitoring
  egress:
    - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]
    - ports: [{port: 7401}]
      to:
        -
          podSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: ingest
    - ports:
      - port: 80
      - port: 443
    - ports: [{port: 5432}]
      to:
        - ipBlock:
            cidr: 10.1.0.0/24
    - ports: [{port: 4222}]
      to:
        - ipBlock:
            cidr: 10.2.0.0/24
    - ports:
      - port: 4317
---
# Source: apiary/templates/networkpolicy.yaml
# Policy for operator pods: helm test and the community Job.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: apiary-operator
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: operator
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/instance: "apiary"
      apiary/operator: "true"
  policyTypes: [Ingress, Egress]
  egress:
    - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]
    - ports: [{port: 3000}]
      to:
        -
          podSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: gateway
    - ports: [{port: 7401}]
      to:
        -
          podSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: ingest
    - ports: [{port: 7406}]
      to:
        -
          podSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: media
    - ports: [{port: 7403}]
      to:
        -
          podSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: search
    - ports:
      - port: 4317
---
# Source: apiary/templates/agents.yaml
apiVersion: v1
kind: ResourceQuota
metadata:
  annotations:
    owner: platform
  labels:
    app.kubernetes.io/component: agent-scout
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  name: apiary-agent-scout
  namespace: apiary-agent-scout-45aeff
spec:
  hard:
    "limits.memory": "32Gi"
    "pods": "8"
---
# Source: apiary/templates/workloads.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: apiary-audit
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: audit
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
spec:
  maxUnavailable: 1
  # Unhealthy pods must not block a node drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: "apiary"
      app.kubernetes.io/instance: "apiary"
      app.kubernetes.io/component: audit
---
# Source: apiary/templates/workloads.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: apiary-fanout
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: fanout
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
spec:
  maxUnavailable: 1
  # Unhealthy pods must not block a node drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: "apiary"
      app.kubernetes.io/instance: "apiary"
      app.kubernetes.io/component: fanout
---
# Source: apiary/templates/workloads.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: apiary-gateway
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: gateway
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
spec:
  maxUnavailable: 1
  # Unhealthy pods must not block a node drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: "apiary"
      app.kubernetes.io/instance: "apiary"
      app.kubernetes.io/component: gateway
---
# Source: apiary/templates/workloads.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: apiary-ingest
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: ingest
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
spec:
  maxUnavailable: 1
  # Unhealthy pods must not block a node drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: "apiary"
      app.kubernetes.io/instance: "apiary"
      app.kubernetes.io/component: ingest
---
# Source: apiary/templates/workloads.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: apiary-media
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: media
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
spec:
  maxUnavailable: 1
  # Unhealthy pods must not block a node drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: "apiary"
      app.kubernetes.io/instance: "apiary"
      app.kubernetes.io/component: media
---
# Source: apiary/templates/workloads.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: apiary-search
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: search
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
spec:
  maxUnavailable: 25%
  # Unhealthy pods must not block a node drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: "apiary"
      app.kubernetes.io/instance: "apiary"
      app.kubernetes.io/component: search
---
# Source: apiary/templates/workloads.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: apiary-workflow
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: workflow
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
spec:
  maxUnavailable: 1
  # Unhealthy pods must not block a node drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: "apiary"
      app.kubernetes.io/instance: "apiary"
      app.kubernetes.io/component: workflow
---
# Source: apiary/templates/agents.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: apiary-agent-scout
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: agent-scout
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
---
# Source: apiary/templates/workloads.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: apiary-audit
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: audit
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
automountServiceAccountToken: false
---
# Source: apiary/templates/workloads.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: apiary-fanout
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: fanout
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
automountServiceAccountToken: false
---
# Source: apiary/templates/workloads.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: apiary-gateway
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: gateway
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
automountServiceAccountToken: false
---
# Source: apiary/templates/workloads.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: apiary-ingest
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: ingest
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
automountServiceAccountToken: false
---
# Source: apiary/templates/workloads.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: apiary-media
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: media
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
automountServiceAccountToken: false
---
# Source: apiary/templates/workloads.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: apiary-search
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: search
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
automountServiceAccountToken: false
---
# Source: apiary/templates/workloads.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: apiary-workflow
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: workflow
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
automountServiceAccountToken: false
---
# Source: apiary/templates/communities.yaml
# The name has no hash, so that an earlier Job that is still retrying reads the current declaration.
apiVersion: v1
kind: ConfigMap
metadata:
  name: apiary-communities
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: communities
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
data:
  communities.yaml: "{\"communities\":[{\"aliases\":[\"chat.example\"],\"host\":\"team.example\",\"name\":\"The team\",\"owner\":\"79be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798\"},{\"access\":\"open\",\"host\":\"open.example\"},{\"host\":\"staff.example\",\"signIn\":{\"clientId\":\"apiary\",\"clientSecretFile\":\"secrets/sign-in/client-secret\",\"issuer\":\"https://id.example\",\"memberGroups\":[\"staff\"],\"ownerGroups\":[\"it\"]}}]}"
---
# Source: apiary/templates/workloads.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: apiary-audit
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: audit
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
data:
  APIARY_ADMIN_LISTEN: "0.0.0.0:9090"
  APIARY_DRAIN_TIMEOUT: "45s"
  APIARY_GRPC_LISTEN: "0.0.0.0:7404"
  APIARY_LOG_LEVEL: "warn"
  APIARY_MAX_CLOCK_SKEW: "15m"
  APIARY_MAX_CONTENT_SIZE: "256KiB"
  APIARY_MAX_LIMIT: "1000"
  APIARY_SEARCH_FALLBACK: "apiary-search:7403"
  APIARY_SEARCH_TARGETS: "dns:///apiary-search-peers:7403"
---
# Source: apiary/templates/workloads.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: apiary-fanout
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: fanout
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
data:
  APIARY_ADMIN_LISTEN: "0.0.0.0:9090"
  APIARY_DRAIN_TIMEOUT: "45s"
  APIARY_GRPC_LISTEN: "0.0.0.0:7402"
  APIARY_LOG_LEVEL: "warn"
  APIARY_MAX_CLOCK_SKEW: "15m"
  APIARY_MAX_CONTENT_SIZE: "256KiB"
  APIARY_MAX_LIMIT: "1000"
  APIARY_SEARCH_FALLBACK: "apiary-search:7403"
  APIARY_SEARCH_TARGETS: "dns:///apiary-search-peers:7403"
---
# Source: apiary/templates/workloads.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: apiary-gateway
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: gateway
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
data:
  APIARY_ADMIN_LISTEN: "0.0.0.0:9090"
  APIARY_AUDIT_FALLBACK: "apiary-audit:7404"
  APIARY_AUDIT_TARGETS: "dns:///apiary-audit-peers:7404"
  APIARY_DRAIN_TIMEOUT: "45s"
  APIARY_FANOUT_FALLBACK: "apiary-fanout:7402"
  APIARY_FANOUT_TARGETS: "dns:///apiary-fanout-peers:7402"
  APIARY_GATEWAY_LISTEN: "0.0.0.0:3000"
  APIARY_GATEWAY_MAX_CONNECTIONS: "50000"
  APIARY_GATEWAY_TRUSTED_PROXIES: "10.0.0.0/8,192.168.0.0/16"
  APIARY_INGEST_FALLBACK: "apiary-ingest:7401"
  APIARY_INGEST_TARGETS: "dns:///apiary-ingest-peers:7401"
  APIARY_LOG_LEVEL: "warn"
  APIARY_MAX_CLOCK_SKEW: "15m"
  APIARY_MAX_CONTENT_SIZE: "256KiB"
  APIARY_MAX_LIMIT: "1000"
  APIARY_MEDIA_FALLBACK: "apiary-media:7406"
  APIARY_MEDIA_TARGETS: "dns:///apiary-media-peers:7406"
  APIARY_SEARCH_FALLBACK: "apiary-search:7403"
  APIARY_SEARCH_TARGETS: "dns:///apiary-search-peers:7403"
  APIARY_WORKFLOW_FALLBACK: "apiary-workflow:7405"
  APIARY_WORKFLOW_TARGETS: "dns:///apiary-workflow-peers:7405"
---
# Source: apiary/templates/workloads.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: apiary-ingest
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: ingest
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
data:
  APIARY_ADMIN_LISTEN: "0.0.0.0:9090"
  APIARY_DRAIN_TIMEOUT: "45s"
  APIARY_GRPC_LISTEN: "0.0.0.0:7401"
  APIARY_INGEST_PRESENCE_REPLICAS: "3"
  APIARY_LOG_LEVEL: "warn"
  APIARY_MAX_CLOCK_SKEW: "15m"
  APIARY_MAX_CONTENT_SIZE: "256KiB"
  APIARY_MAX_LIMIT: "1000"
---
# Source: apiary/templates/workloads.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: apiary-media
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: media
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
data:
  APIARY_ADMIN_LISTEN: "0.0.0.0:9090"
  APIARY_DATA: "/data"
  APIARY_DRAIN_TIMEOUT: "45s"
  APIARY_GRPC_LISTEN: "0.0.0.0:7406"
  APIARY_INGEST_FALLBACK: "apiary-ingest:7401"
  APIARY_INGEST_TARGETS: "dns:///apiary-ingest-peers:7401"
  APIARY_LOG_LEVEL: "warn"
  APIARY_MAX_CLOCK_SKEW: "15m"
  APIARY_MAX_CONTENT_SIZE: "256KiB"
  APIARY_MAX_LIMIT: "1000"
  APIARY_MEDIA_S3_BUCKET: "apiary-media"
  APIARY_MEDIA_S3_ENDPOINT: "https://s3.amazonaws.com"
  APIARY_MEDIA_S3_REGION: "eu-west-1"
---
# Source: apiary/templates/workloads.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: apiary-search
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: search
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
data:
  APIARY_ADMIN_LISTEN: "0.0.0.0:9090"
  APIARY_DRAIN_TIMEOUT: "45s"
  APIARY_GRPC_LISTEN: "0.0.0.0:7403"
  APIARY_LOG_LEVEL: "warn"
  APIARY_MAX_CLOCK_SKEW: "15m"
  APIARY_MAX_CONTENT_SIZE: "256KiB"
  APIARY_MAX_LIMIT: "1000"
---
# Source: apiary/templates/workloads.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: apiary-workflow
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: workflow
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
data:
  APIARY_ADMIN_LISTEN: "0.0.0.0:9090"
  APIARY_DRAIN_TIMEOUT: "45s"
  APIARY_GRPC_LISTEN: "0.0.0.0:7405"
  APIARY_INGEST_FALLBACK: "apiary-ingest:7401"
  APIARY_INGEST_TARGETS: "dns:///apiary-ingest-peers:7401"
  APIARY_LOG_LEVEL: "warn"
  APIARY_MAX_CLOCK_SKEW: "15m"
  APIARY_MAX_CONTENT_SIZE: "256KiB"
  APIARY_MAX_LIMIT: "1000"
---
# Source: apiary/templates/agents.yaml
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: apiary-agent-scout
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: agent-scout
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    helm.sh/resource-policy: keep
    owner: platform
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: "20Gi"}
---
# Source: apiary/templates/agents.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  annotations:
    owner: platform
  labels:
    app.kubernetes.io/component: agent-scout
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  name: apiary-agent-scout
  namespace: apiary-agent-scout-45aeff
rules:
  - {apiGroups: [""], resources: [pods], verbs: [create, get, delete, deletecollection]}
  - {apiGroups: [""], resources: [pods/exec], verbs: [create, get]}
---
# Source: apiary/templates/agents.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  annotations:
    owner: platform
  labels:
    app.kubernetes.io/component: agent-scout
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  name: apiary-agent-scout
  namespace: apiary-agent-scout-45aeff
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: apiary-agent-scout}
subjects:
  - {kind: ServiceAccount, name: apiary-agent-scout, namespace: "apiary"}
---
# Source: apiary/templates/agents.yaml
apiVersion: v1
kind: Service
metadata:
  name: apiary-agent-scout
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: agent-scout
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: "apiary"
    app.kubernetes.io/instance: "apiary"
    app.kubernetes.io/component: agent-scout
  ports:
    - {name: admin, port: 9090, targetPort: admin, appProtocol: http}
---
# Source: apiary/templates/clients.yaml
apiVersion: v1
kind: Service
metadata:
  name: apiary-gateway
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: gateway
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    lb.example/kind: tcp
    owner: platform
spec:
  type: LoadBalancer
  externalTrafficPolicy: Local
  selector:
    app.kubernetes.io/name: "apiary"
    app.kubernetes.io/instance: "apiary"
    app.kubernetes.io/component: gateway
  ports:
    - {name: http, port: 443, targetPort: http, appProtocol: http}
---
# Source: apiary/templates/workloads.yaml
# Headless Service for peer discovery. It includes unready pods because callers run health checks.
apiVersion: v1
kind: Service
metadata:
  name: apiary-audit-peers
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: audit
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: "apiary"
    app.kubernetes.io/instance: "apiary"
    app.kubernetes.io/component: audit
  ports:
    - {name: tcp, port: 7404, targetPort: tcp, appProtocol: tcp}
    - {name: admin, port: 9090, targetPort: admin, appProtocol: http}
---
# Source: apiary/templates/workloads.yaml
# Leads to a ready pod. Callers fall back on it while their cached DNS answer lists no pod that is live.
apiVersion: v1
kind: Service
metadata:
  name: apiary-audit
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: audit
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
spec:
  selector:
    app.kubernetes.io/name: "apiary"
    app.kubernetes.io/instance: "apiary"
    app.kubernetes.io/component: audit
  ports:
    - {name: tcp, port: 7404, targetPort: tcp, appProtocol: tcp}
---
# Source: apiary/templates/workloads.yaml
# Headless Service for peer discovery. It includes unready pods because callers run health checks.
apiVersion: v1
kind: Service
metadata:
  name: apiary-fanout-peers
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: fanout
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: "apiary"
    app.kubernetes.io/instance: "apiary"
    app.kubernetes.io/component: fanout
  ports:
    - {name: tcp, port: 7402, targetPort: tcp, appProtocol: tcp}
    - {name: admin, port: 9090, targetPort: admin, appProtocol: http}
---
# Source: apiary/templates/workloads.yaml
# Leads to a ready pod. Callers fall back on it while their cached DNS answer lists no pod that is live.
apiVersion: v1
kind: Service
metadata:
  name: apiary-fanout
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: fanout
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
spec:
  selector:
    app.kubernetes.io/name: "apiary"
    app.kubernetes.io/instance: "apiary"
    app.kubernetes.io/component: fanout
  ports:
    - {name: tcp, port: 7402, targetPort: tcp, appProtocol: tcp}
---
# Source: apiary/templates/workloads.yaml
# Headless Service for peer discovery. It includes unready pods because callers run health checks.
apiVersion: v1
kind: Service
metadata:
  name: apiary-gateway-peers
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: gateway
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: "apiary"
    app.kubernetes.io/instance: "apiary"
    app.kubernetes.io/component: gateway
  ports:
    - {name: http, port: 3000, targetPort: http, appProtocol: http}
    - {name: admin, port: 9090, targetPort: admin, appProtocol: http}
---
# Source: apiary/templates/workloads.yaml
# Headless Service for peer discovery. It includes unready pods because callers run health checks.
apiVersion: v1
kind: Service
metadata:
  name: apiary-ingest-peers
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: ingest
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: "apiary"
    app.kubernetes.io/instance: "apiary"
    app.kubernetes.io/component: ingest
  ports:
    - {name: tcp, port: 7401, targetPort: tcp, appProtocol: tcp}
    - {name: admin, port: 9090, targetPort: admin, appProtocol: http}
---
# Source: apiary/templates/workloads.yaml
# Leads to a ready pod. Callers fall back on it while their cached DNS answer lists no pod that is live.
apiVersion: v1
kind: Service
metadata:
  name: apiary-ingest
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: ingest
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
spec:
  selector:
    app.kubernetes.io/name: "apiary"
    app.kubernetes.io/instance: "apiary"
    app.kubernetes.io/component: ingest
  ports:
    - {name: tcp, port: 7401, targetPort: tcp, appProtocol: tcp}
---
# Source: apiary/templates/workloads.yaml
# The pods that have this revision's image and settings, for the Job that applies the declaration. That Job starts
# while older pods still run, and those would refuse a declaration that needs a new setting.
apiVersion: v1
kind: Service
metadata:
  name: apiary-ingest-current
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: ingest
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
spec:
  selector:
    apiary/revision: b0ae2f42c64f416d
    app.kubernetes.io/component: ingest
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/name: apiary
  ports:
    - {name: tcp, port: 7401, targetPort: tcp, appProtocol: tcp}
---
# Source: apiary/templates/workloads.yaml
# Headless Service for peer discovery. It includes unready pods because callers run health checks.
apiVersion: v1
kind: Service
metadata:
  name: apiary-media-peers
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: media
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: "apiary"
    app.kubernetes.io/instance: "apiary"
    app.kubernetes.io/component: media
  ports:
    - {name: tcp, port: 7406, targetPort: tcp, appProtocol: tcp}
    - {name: admin, port: 9090, targetPort: admin, appProtocol: http}
---
# Source: apiary/templates/workloads.yaml
# Leads to a ready pod. Callers fall back on it while their cached DNS answer lists no pod that is live.
apiVersion: v1
kind: Service
metadata:
  name: apiary-media
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: media
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
spec:
  selector:
    app.kubernetes.io/name: "apiary"
    app.kubernetes.io/instance: "apiary"
    app.kubernetes.io/component: media
  ports:
    - {name: tcp, port: 7406, targetPort: tcp, appProtocol: tcp}
---
# Source: apiary/templates/workloads.yaml
# Headless Service for peer discovery. It includes unready pods because callers run health checks.
apiVersion: v1
kind: Service
metadata:
  name: apiary-search-peers
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: search
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: "apiary"
    app.kubernetes.io/instance: "apiary"
    app.kubernetes.io/component: search
  ports:
    - {name: tcp, port: 7403, targetPort: tcp, appProtocol: tcp}
    - {name: admin, port: 9090, targetPort: admin, appProtocol: http}
---
# Source: apiary/templates/workloads.yaml
# Leads to a ready pod. Callers fall back on it while their cached DNS answer lists no pod that is live.
apiVersion: v1
kind: Service
metadata:
  name: apiary-search
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: search
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
spec:
  selector:
    app.kubernetes.io/name: "apiary"
    app.kubernetes.io/instance: "apiary"
    app.kubernetes.io/component: search
  ports:
    - {name: tcp, port: 7403, targetPort: tcp, appProtocol: tcp}
---
# Source: apiary/templates/workloads.yaml
# Headless Service for peer discovery. It includes unready pods because callers run health checks.
apiVersion: v1
kind: Service
metadata:
  name: apiary-workflow-peers
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: workflow
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: "apiary"
    app.kubernetes.io/instance: "apiary"
    app.kubernetes.io/component: workflow
  ports:
    - {name: tcp, port: 7405, targetPort: tcp, appProtocol: tcp}
    - {name: admin, port: 9090, targetPort: admin, appProtocol: http}
---
# Source: apiary/templates/workloads.yaml
# Leads to a ready pod. Callers fall back on it while their cached DNS answer lists no pod that is live.
apiVersion: v1
kind: Service
metadata:
  name: apiary-workflow
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: workflow
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
spec:
  selector:
    app.kubernetes.io/name: "apiary"
    app.kubernetes.io/instance: "apiary"
    app.kubernetes.io/component: workflow
  ports:
    - {name: tcp, port: 7405, targetPort: tcp, appProtocol: tcp}
---
# Source: apiary/templates/agents.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: apiary-agent-scout
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: agent-scout
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels:
      app.kubernetes.io/name: "apiary"
      app.kubernetes.io/instance: "apiary"
      app.kubernetes.io/component: agent-scout
  template:
    metadata:
      labels:
        app.kubernetes.io/component: agent-scout
        app.kubernetes.io/instance: apiary
        app.kubernetes.io/name: apiary
        app.kubernetes.io/part-of: apiary
        team: chat
    spec:
      automountServiceAccountToken: true
      enableServiceLinks: false
      imagePullSecrets:
      - name: pull
      serviceAccountName: apiary-agent-scout
      # The harness saves the files of its running turns before it exits.
      terminationGracePeriodSeconds: 120
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: harness
          image: registry.example/apiary/apiary:1.2.3
          imagePullPolicy: IfNotPresent
          args:
            - agent
            - run
            - --relay=https://team.example
            - --data=/data
            - --admin-listen=0.0.0.0:9090
            - --sandbox=kubernetes
            - --namespace=apiary-agent-scout-45aeff
            - --image=registry.example/opencode:1
            - --pod-spec={"runtimeClassName":"gvisor"}
            - --allow-registries
            - --
            - opencode
          envFrom:
            - secretRef: {name: "scout"}
          ports:
            - {name: admin, containerPort: 9090}
          # The harness is ready once a turn's pod has passed its tests.
          readinessProbe:
            httpGet: {path: /readyz, port: admin}
            periodSeconds: 5
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: 100m
              memory: 128Mi
          volumeMounts:
            - {name: data, mountPath: /data}
      volumes:
        - name: data
          persistentVolumeClaim: {claimName: apiary-agent-scout}
---
# Source: apiary/templates/workloads.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: apiary-audit
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: audit
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
spec:
  revisionHistoryLimit: 5
  minReadySeconds: 30
  # Kubernetes requires a deadline that exceeds minReadySeconds. Its default is 600.
  progressDeadlineSeconds: 630
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels:
      app.kubernetes.io/name: "apiary"
      app.kubernetes.io/instance: "apiary"
      app.kubernetes.io/component: audit
  template:
    metadata:
      labels:
        app.kubernetes.io/component: audit
        app.kubernetes.io/instance: apiary
        app.kubernetes.io/name: apiary
        app.kubernetes.io/part-of: apiary
        team: chat
      annotations:
        checksum/config: a99a23d6b1fa4fd8f3f4969d2f7aa7f11d3c9f7b2db19d6efaefba9aa708ca18
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      imagePullSecrets:
        - name: "pull"
      serviceAccountName: apiary-audit
      # The preStop delay, the drain timeout and 15 seconds for cleanup.
      terminationGracePeriodSeconds: 65
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: audit
          matchLabelKeys: [pod-template-hash]
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: audit
          matchLabelKeys: [pod-template-hash]
      containers:
        - name: audit
          image: registry.example/apiary/audit:1.2.3
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          envFrom:
            - configMapRef: {name: apiary-audit}
          env:
            - name: APIARY_NATS_URL
              valueFrom: {secretKeyRef: {name: "apiary-nats", key: "url"}}
            - {name: APIARY_NATS_CREDENTIALS, value: "/etc/apiary/nats/user.creds"}
            - {name: APIARY_NATS_CA, value: "/etc/apiary/nats/ca.crt"}
            - name: APIARY_AUTH_KEY
              valueFrom: {secretKeyRef: {name: "apiary-auth", key: audit.key}}
            - name: APIARY_AUTH_TRUSTED_KEYS
              valueFrom: {secretKeyRef: {name: "apiary-auth", key: trusted-keys}}
            - name: APIARY_AUDIT_SIGNING_KEY
              valueFrom: {secretKeyRef: {name: "apiary-audit-key", key: "audit-key"}}
            - name: APIARY_POSTGRES_URL_FILE
              value: /etc/apiary/postgres-login/url
          ports:
            - {name: tcp, containerPort: 7404}
            - {name: admin, containerPort: 9090}
          startupProbe:
            httpGet: {path: /healthz, port: admin}
            failureThreshold: 150
            periodSeconds: 2
            timeoutSeconds: 2
          livenessProbe:
            httpGet: {path: /healthz, port: admin}
            failureThreshold: 6
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: admin}
            failureThreshold: 2
            periodSeconds: 1
            timeoutSeconds: 8
          lifecycle:
            preStop:
              sleep: {seconds: 5}
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 100m
              memory: 128Mi
          volumeMounts:
            - {name: nats, mountPath: /etc/apiary/nats, readOnly: true}
            - mountPath: /etc/apiary/postgres-login
              name: postgres-login
              readOnly: true
      volumes:
        - name: nats
          secret:
            secretName: "apiary-nats"
            items:
              - {key: "user.creds", path: "user.creds"}
              - {key: "ca.crt", path: "ca.crt"}
        - name: postgres-login
          secret:
            items:
            - key: url
              path: url
            secretName: apiary-postgres
---
# Source: apiary/templates/workloads.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: apiary-fanout
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: fanout
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
spec:
  replicas: 6
  revisionHistoryLimit: 5
  minReadySeconds: 30
  # Kubernetes requires a deadline that exceeds minReadySeconds. Its default is 600.
  progressDeadlineSeconds: 630
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels:
      app.kubernetes.io/name: "apiary"
      app.kubernetes.io/instance: "apiary"
      app.kubernetes.io/component: fanout
  template:
    metadata:
      labels:
        app.kubernetes.io/component: fanout
        app.kubernetes.io/instance: apiary
        app.kubernetes.io/name: apiary
        app.kubernetes.io/part-of: apiary
        team: chat
      annotations:
        checksum/config: be70dcbc74deec071379e13df410e0d6409bdc4e781674f929bdf8a418db50d7
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      imagePullSecrets:
        - name: "pull"
      serviceAccountName: apiary-fanout
      # The preStop delay, the drain timeout and 15 seconds for cleanup.
      terminationGracePeriodSeconds: 65
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: fanout
          matchLabelKeys: [pod-template-hash]
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: fanout
          matchLabelKeys: [pod-template-hash]
      containers:
        - name: fanout
          image: registry.example/apiary/fanout:1.2.3
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          envFrom:
            - configMapRef: {name: apiary-fanout}
          env:
            - name: APIARY_NATS_URL
              valueFrom: {secretKeyRef: {name: "apiary-nats", key: "url"}}
            - {name: APIARY_NATS_CREDENTIALS, value: "/etc/apiary/nats/user.creds"}
            - {name: APIARY_NATS_CA, value: "/etc/apiary/nats/ca.crt"}
            - name: APIARY_AUTH_KEY
              valueFrom: {secretKeyRef: {name: "apiary-auth", key: fanout.key}}
            - name: APIARY_AUTH_TRUSTED_KEYS
              valueFrom: {secretKeyRef: {name: "apiary-auth", key: trusted-keys}}
          ports:
            - {name: tcp, containerPort: 7402}
            - {name: admin, containerPort: 9090}
          startupProbe:
            httpGet: {path: /healthz, port: admin}
            failureThreshold: 150
            periodSeconds: 2
            timeoutSeconds: 2
          livenessProbe:
            httpGet: {path: /healthz, port: admin}
            failureThreshold: 6
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: admin}
            failureThreshold: 2
            periodSeconds: 1
            timeoutSeconds: 8
          lifecycle:
            preStop:
              sleep: {seconds: 5}
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: 250m
              memory: 256Mi
          volumeMounts:
            - {name: nats, mountPath: /etc/apiary/nats, readOnly: true}
      volumes:
        - name: nats
          secret:
            secretName: "apiary-nats"
            items:
              - {key: "user.creds", path: "user.creds"}
              - {key: "ca.crt", path: "ca.crt"}
---
# Source: apiary/templates/workloads.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: apiary-gateway
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: gateway
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
spec:
  revisionHistoryLimit: 5
  minReadySeconds: 30
  # Kubernetes requires a deadline that exceeds minReadySeconds. Its default is 600.
  progressDeadlineSeconds: 630
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels:
      app.kubernetes.io/name: "apiary"
      app.kubernetes.io/instance: "apiary"
      app.kubernetes.io/component: gateway
  template:
    metadata:
      labels:
        app.kubernetes.io/component: gateway
        app.kubernetes.io/instance: apiary
        app.kubernetes.io/name: apiary
        app.kubernetes.io/part-of: apiary
        team: chat
      annotations:
        checksum/config: 49d6550e8be6b6ccc2b8ad61d57a9657302fc2f6159ff6767c7fb857cfe52cf1
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      imagePullSecrets:
        - name: "pull"
      serviceAccountName: apiary-gateway
      # The preStop delay, the drain timeout and 15 seconds for cleanup.
      terminationGracePeriodSeconds: 65
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: gateway
          matchLabelKeys: [pod-template-hash]
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: gateway
          matchLabelKeys: [pod-template-hash]
      containers:
        - name: gateway
          image: registry.example/apiary/gateway:1.2.3
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          envFrom:
            - configMapRef: {name: apiary-gateway}
          env:
            - name: APIARY_NATS_URL
              valueFrom: {secretKeyRef: {name: "apiary-nats", key: "url"}}
            - {name: APIARY_NATS_CREDENTIALS, value: "/etc/apiary/nats/user.creds"}
            - {name: APIARY_NATS_CA, value: "/etc/apiary/nats/ca.crt"}
            - name: APIARY_AUTH_KEY
              valueFrom: {secretKeyRef: {name: "apiary-auth", key: gateway.key}}
            - name: APIARY_AUTH_TRUSTED_KEYS
              valueFrom: {secretKeyRef: {name: "apiary-auth", key: trusted-keys}}
            - name: APIARY_GATEWAY_RELAY_PUBKEY
              valueFrom: {secretKeyRef: {name: "apiary-relay-key", key: "relay-pubkey"}}
          ports:
            - {name: http, containerPort: 3000}
            - {name: admin, containerPort: 9090}
          startupProbe:
            httpGet: {path: /healthz, port: admin}
            failureThreshold: 150
            periodSeconds: 2
            timeoutSeconds: 2
          livenessProbe:
            httpGet: {path: /healthz, port: admin}
            failureThreshold: 6
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: admin}
            failureThreshold: 2
            periodSeconds: 1
            timeoutSeconds: 8
          lifecycle:
            preStop:
              sleep: {seconds: 5}
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: 250m
              memory: 256Mi
          volumeMounts:
            - {name: nats, mountPath: /etc/apiary/nats, readOnly: true}
      volumes:
        - name: nats
          secret:
            secretName: "apiary-nats"
            items:
              - {key: "user.creds", path: "user.creds"}
              - {key: "ca.crt", path: "ca.crt"}
---
# Source: apiary/templates/workloads.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: apiary-ingest
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: ingest
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
spec:
  revisionHistoryLimit: 5
  minReadySeconds: 30
  # Kubernetes requires a deadline that exceeds minReadySeconds. Its default is 600.
  progressDeadlineSeconds: 630
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels:
      app.kubernetes.io/name: "apiary"
      app.kubernetes.io/instance: "apiary"
      app.kubernetes.io/component: ingest
  template:
    metadata:
      labels:
        apiary/revision: b0ae2f42c64f416d
        app.kubernetes.io/component: ingest
        app.kubernetes.io/instance: apiary
        app.kubernetes.io/name: apiary
        app.kubernetes.io/part-of: apiary
        team: chat
      annotations:
        checksum/config: f55d0de002e5a93739807dcd4946701996bda70943588b6b0abf5417f6e709f5
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      imagePullSecrets:
        - name: "pull"
      serviceAccountName: apiary-ingest
      # The preStop delay, the drain timeout and 15 seconds for cleanup.
      terminationGracePeriodSeconds: 65
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: ingest
          matchLabelKeys: [pod-template-hash]
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: ingest
          matchLabelKeys: [pod-template-hash]
      containers:
        - name: ingest
          image: registry.example/apiary/ingest:1.2.3
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          envFrom:
            - configMapRef: {name: apiary-ingest}
          env:
            - name: APIARY_NATS_URL
              valueFrom: {secretKeyRef: {name: "apiary-nats", key: "url"}}
            - {name: APIARY_NATS_CREDENTIALS, value: "/etc/apiary/nats/user.creds"}
            - {name: APIARY_NATS_CA, value: "/etc/apiary/nats/ca.crt"}
            - name: APIARY_AUTH_KEY
              valueFrom: {secretKeyRef: {name: "apiary-auth", key: ingest.key}}
            - name: APIARY_AUTH_TRUSTED_KEYS
              valueFrom: {secretKeyRef: {name: "apiary-auth", key: trusted-keys}}
            - name: APIARY_INGEST_ESCROW_SECRET
              valueFrom: {secretKeyRef: {name: "apiary-escrow-secret", key: "escrow-secret"}}
            - name: APIARY_INGEST_RELAY_KEY
              valueFrom: {secretKeyRef: {name: "apiary-relay-key", key: "relay-key"}}
            - name: APIARY_POSTGRES_URL_FILE
              value: /etc/apiary/postgres-login/url
          ports:
            - {name: tcp, containerPort: 7401}
            - {name: admin, containerPort: 9090}
          startupProbe:
            httpGet: {path: /healthz, port: admin}
            failureThreshold: 150
            periodSeconds: 2
            timeoutSeconds: 2
          livenessProbe:
            httpGet: {path: /healthz, port: admin}
            failureThreshold: 6
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: admin}
            failureThreshold: 2
            periodSeconds: 1
            timeoutSeconds: 8
          lifecycle:
            preStop:
              sleep: {seconds: 5}
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 250m
              memory: 256Mi
          volumeMounts:
            - {name: nats, mountPath: /etc/apiary/nats, readOnly: true}
            - mountPath: /etc/apiary/postgres-login
              name: postgres-login
              readOnly: true
      volumes:
        - name: nats
          secret:
            secretName: "apiary-nats"
            items:
              - {key: "user.creds", path: "user.creds"}
              - {key: "ca.crt", path: "ca.crt"}
        - name: postgres-login
          secret:
            items:
            - key: url
              path: url
            secretName: apiary-postgres
---
# Source: apiary/templates/workloads.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: apiary-media
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: media
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
spec:
  revisionHistoryLimit: 5
  minReadySeconds: 30
  # Kubernetes requires a deadline that exceeds minReadySeconds. Its default is 600.
  progressDeadlineSeconds: 630
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels:
      app.kubernetes.io/name: "apiary"
      app.kubernetes.io/instance: "apiary"
      app.kubernetes.io/component: media
  template:
    metadata:
      labels:
        app.kubernetes.io/component: media
        app.kubernetes.io/instance: apiary
        app.kubernetes.io/name: apiary
        app.kubernetes.io/part-of: apiary
        team: chat
      annotations:
        checksum/config: 82c5d904fb989ff0f5ad4ad4bdf0942d9cd3af5c2844fc17c8a6e1fa903bfd00
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      imagePullSecrets:
        - name: "pull"
      serviceAccountName: apiary-media
      # The preStop delay, the drain timeout and 15 seconds for cleanup.
      terminationGracePeriodSeconds: 65
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: media
          matchLabelKeys: [pod-template-hash]
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: media
          matchLabelKeys: [pod-template-hash]
      containers:
        - name: media
          image: registry.example/apiary/media:1.2.3
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          envFrom:
            - configMapRef: {name: apiary-media}
          env:
            - name: APIARY_NATS_URL
              valueFrom: {secretKeyRef: {name: "apiary-nats", key: "url"}}
            - {name: APIARY_NATS_CREDENTIALS, value: "/etc/apiary/nats/user.creds"}
            - {name: APIARY_NATS_CA, value: "/etc/apiary/nats/ca.crt"}
            - name: APIARY_MEDIA_S3_ACCESS_KEY
              valueFrom: {secretKeyRef: {name: "apiary-s3", key: access-key}}
            - name: APIARY_MEDIA_S3_SECRET_KEY
              valueFrom: {secretKeyRef: {name: "apiary-s3", key: secret-key}}
            - name: APIARY_AUTH_KEY
              valueFrom: {secretKeyRef: {name: "apiary-auth", key: media.key}}
            - name: APIARY_AUTH_TRUSTED_KEYS
              valueFrom: {secretKeyRef: {name: "apiary-auth", key: trusted-keys}}
            - name: APIARY_POSTGRES_URL_FILE
              value: /etc/apiary/postgres-login/url
          ports:
            - {name: tcp, containerPort: 7406}
            - {name: admin, containerPort: 9090}
          startupProbe:
            httpGet: {path: /healthz, port: admin}
            failureThreshold: 150
            periodSeconds: 2
            timeoutSeconds: 2
          livenessProbe:
            httpGet: {path: /healthz, port: admin}
            failureThreshold: 6
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: admin}
            failureThreshold: 2
            periodSeconds: 1
            timeoutSeconds: 8
          lifecycle:
            preStop:
              sleep: {seconds: 5}
          resources:
            limits:
              memory: 4Gi
            requests:
              cpu: 100m
              memory: 256Mi
          volumeMounts:
            - {name: nats, mountPath: /etc/apiary/nats, readOnly: true}
            - mountPath: /data
              name: data
            - mountPath: /etc/apiary/postgres-login
              name: postgres-login
              readOnly: true
      volumes:
        - name: nats
          secret:
            secretName: "apiary-nats"
            items:
              - {key: "user.creds", path: "user.creds"}
              - {key: "ca.crt", path: "ca.crt"}
        - emptyDir: {}
          name: data
        - name: postgres-login
          secret:
            items:
            - key: url
              path: url
            secretName: apiary-postgres
---
# Source: apiary/templates/workloads.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: apiary-search
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: search
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
spec:
  revisionHistoryLimit: 5
  minReadySeconds: 30
  # Kubernetes requires a deadline that exceeds minReadySeconds. Its default is 600.
  progressDeadlineSeconds: 630
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels:
      app.kubernetes.io/name: "apiary"
      app.kubernetes.io/instance: "apiary"
      app.kubernetes.io/component: search
  template:
    metadata:
      labels:
        app.kubernetes.io/component: search
        app.kubernetes.io/instance: apiary
        app.kubernetes.io/name: apiary
        app.kubernetes.io/part-of: apiary
        team: chat
        tier: read
      annotations:
        checksum/config: 154f744d927b9eb26d3ba77b64e83df0a0a953d86d1cb63229359d5827fe24e1
        note: reads
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      imagePullSecrets:
        - name: "pull"
      serviceAccountName: apiary-search
      # The preStop delay, the drain timeout and 15 seconds for cleanup.
      terminationGracePeriodSeconds: 65
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: search
          matchLabelKeys: [pod-template-hash]
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: search
          matchLabelKeys: [pod-template-hash]
      containers:
        - name: search
          image: registry.example/apiary/search:1.2.3
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          envFrom:
            - configMapRef: {name: apiary-search}
          env:
            - name: APIARY_NATS_URL
              valueFrom: {secretKeyRef: {name: "apiary-nats", key: "url"}}
            - {name: APIARY_NATS_CREDENTIALS, value: "/etc/apiary/nats/user.creds"}
            - {name: APIARY_NATS_CA, value: "/etc/apiary/nats/ca.crt"}
            - name: APIARY_AUTH_KEY
              valueFrom: {secretKeyRef: {name: "apiary-auth", key: search.key}}
            - name: APIARY_AUTH_TRUSTED_KEYS
              valueFrom: {secretKeyRef: {name: "apiary-auth", key: trusted-keys}}
            - name: APIARY_POSTGRES_URL_FILE
              value: /etc/apiary/postgres-login/url
            - name: GODEBUG
              value: madvdontneed=1
          ports:
            - {name: tcp, containerPort: 7403}
            - {name: admin, containerPort: 9090}
          startupProbe:
            httpGet: {path: /healthz, port: admin}
            failureThreshold: 150
            periodSeconds: 2
            timeoutSeconds: 2
          livenessProbe:
            httpGet: {path: /healthz, port: admin}
            failureThreshold: 6
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: admin}
            failureThreshold: 2
            periodSeconds: 1
            timeoutSeconds: 8
          lifecycle:
            preStop:
              sleep: {seconds: 5}
          resources:
            limits:
              memory: 2Gi
            requests:
              cpu: 250m
              memory: 256Mi
          volumeMounts:
            - {name: nats, mountPath: /etc/apiary/nats, readOnly: true}
            - mountPath: /scratch
              name: scratch
            - mountPath: /etc/apiary/postgres-login
              name: postgres-login
              readOnly: true
      volumes:
        - name: nats
          secret:
            secretName: "apiary-nats"
            items:
              - {key: "user.creds", path: "user.creds"}
              - {key: "ca.crt", path: "ca.crt"}
        - emptyDir: {}
          name: scratch
        - name: postgres-login
          secret:
            items:
            - key: url
              path: url
            secretName: apiary-postgres
      nodeSelector:
        pool: general
      tolerations:
      - key: pool
        operator: Exists
---
# Source: apiary/templates/workloads.yaml
apiVersion: apps/v1
kind: Deployment
metadata:
  name: apiary-workflow
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: workflow
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
spec:
  revisionHistoryLimit: 5
  minReadySeconds: 30
  # Kubernetes requires a deadline that exceeds minReadySeconds. Its default is 600.
  progressDeadlineSeconds: 630
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  selector:
    matchLabels:
      app.kubernetes.io/name: "apiary"
      app.kubernetes.io/instance: "apiary"
      app.kubernetes.io/component: workflow
  template:
    metadata:
      labels:
        app.kubernetes.io/component: workflow
        app.kubernetes.io/instance: apiary
        app.kubernetes.io/name: apiary
        app.kubernetes.io/part-of: apiary
        team: chat
      annotations:
        checksum/config: de639d9d4bd032044e3824c5b3e89dc4ab54d6a03af4c99a0277e013c4714805
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      imagePullSecrets:
        - name: "pull"
      serviceAccountName: apiary-workflow
      # The preStop delay, the drain timeout and 15 seconds for cleanup.
      terminationGracePeriodSeconds: 65
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: workflow
          matchLabelKeys: [pod-template-hash]
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: workflow
          matchLabelKeys: [pod-template-hash]
      containers:
        - name: workflow
          image: registry.example/apiary/workflow:1.2.3
          imagePullPolicy: IfNotPresent
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          envFrom:
            - configMapRef: {name: apiary-workflow}
          env:
            - name: APIARY_NATS_URL
              valueFrom: {secretKeyRef: {name: "apiary-nats", key: "url"}}
            - {name: APIARY_NATS_CREDENTIALS, value: "/etc/apiary/nats/user.creds"}
            - {name: APIARY_NATS_CA, value: "/etc/apiary/nats/ca.crt"}
            - name: APIARY_AUTH_KEY
              valueFrom: {secretKeyRef: {name: "apiary-auth", key: workflow.key}}
            - name: APIARY_AUTH_TRUSTED_KEYS
              valueFrom: {secretKeyRef: {name: "apiary-auth", key: trusted-keys}}
            - name: APIARY_POSTGRES_URL_FILE
              value: /etc/apiary/postgres-login/url
          ports:
            - {name: tcp, containerPort: 7405}
            - {name: admin, containerPort: 9090}
          startupProbe:
            httpGet: {path: /healthz, port: admin}
            failureThreshold: 150
            periodSeconds: 2
            timeoutSeconds: 2
          livenessProbe:
            httpGet: {path: /healthz, port: admin}
            failureThreshold: 6
            periodSeconds: 10
            timeoutSeconds: 5
          readinessProbe:
            httpGet: {path: /readyz, port: admin}
            failureThreshold: 2
            periodSeconds: 1
            timeoutSeconds: 8
          lifecycle:
            preStop:
              sleep: {seconds: 5}
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 100m
              memory: 128Mi
          volumeMounts:
            - {name: nats, mountPath: /etc/apiary/nats, readOnly: true}
            - mountPath: /etc/apiary/postgres-login
              name: postgres-login
              readOnly: true
      volumes:
        - name: nats
          secret:
            secretName: "apiary-nats"
            items:
              - {key: "user.creds", path: "user.creds"}
              - {key: "ca.crt", path: "ca.crt"}
        - name: postgres-login
          secret:
            items:
            - key: url
              path: url
            secretName: apiary-postgres
---
# Source: apiary/templates/workloads.yaml
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: apiary-audit
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: audit
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: apiary-audit}
  minReplicas: 3
  maxReplicas: 10
  metrics:
    - {type: Resource, resource: {name: cpu, target: {type: Utilization, averageUtilization: 70}}}
    - {type: Resource, resource: {name: memory, target: {type: Utilization, averageUtilization: 80}}}
  behavior:
    scaleDown:
      policies:
      - periodSeconds: 60
        type: Pods
        value: 1
      stabilizationWindowSeconds: 300
---
# Source: apiary/templates/workloads.yaml
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: apiary-gateway
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: gateway
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: apiary-gateway}
  minReplicas: 3
  maxReplicas: 40
  metrics:
    - {type: Resource, resource: {name: cpu, target: {type: Utilization, averageUtilization: 70}}}
    - {type: Resource, resource: {name: memory, target: {type: Utilization, averageUtilization: 80}}}
  behavior:
    scaleDown:
      policies:
      - periodSeconds: 60
        type: Pods
        value: 1
      stabilizationWindowSeconds: 300
---
# Source: apiary/templates/workloads.yaml
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: apiary-ingest
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: ingest
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: apiary-ingest}
  minReplicas: 3
  maxReplicas: 10
  metrics:
    - {type: Resource, resource: {name: cpu, target: {type: Utilization, averageUtilization: 70}}}
    - {type: Resource, resource: {name: memory, target: {type: Utilization, averageUtilization: 80}}}
  behavior:
    scaleDown:
      policies:
      - periodSeconds: 60
        type: Pods
        value: 1
      stabilizationWindowSeconds: 300
---
# Source: apiary/templates/workloads.yaml
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: apiary-media
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: media
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: apiary-media}
  minReplicas: 3
  maxReplicas: 10
  metrics:
    - {type: Resource, resource: {name: cpu, target: {type: Utilization, averageUtilization: 70}}}
    - {type: Resource, resource: {name: memory, target: {type: Utilization, averageUtilization: 80}}}
  behavior:
    scaleDown:
      policies:
      - periodSeconds: 60
        type: Pods
        value: 1
      stabilizationWindowSeconds: 300
---
# Source: apiary/templates/workloads.yaml
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: apiary-search
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: search
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: apiary-search}
  minReplicas: 3
  maxReplicas: 10
  metrics:
    - {type: Resource, resource: {name: cpu, target: {type: Utilization, averageUtilization: 70}}}
    - {type: Resource, resource: {name: memory, target: {type: Utilization, averageUtilization: 80}}}
  behavior:
    scaleDown:
      policies:
      - periodSeconds: 60
        type: Pods
        value: 1
      stabilizationWindowSeconds: 300
---
# Source: apiary/templates/workloads.yaml
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: apiary-workflow
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: workflow
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    owner: platform
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: apiary-workflow}
  minReplicas: 3
  maxReplicas: 10
  metrics:
    - {type: Resource, resource: {name: cpu, target: {type: Utilization, averageUtilization: 70}}}
    - {type: Resource, resource: {name: memory, target: {type: Utilization, averageUtilization: 80}}}
  behavior:
    scaleDown:
      policies:
      - periodSeconds: 60
        type: Pods
        value: 1
      stabilizationWindowSeconds: 300
---
# Source: apiary/templates/clients.yaml
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: apiary-gateway
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: gateway
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    nginx.ingress.kubernetes.io/proxy-body-size: "0"
    nginx.ingress.kubernetes.io/proxy-read-timeout: "120"
    nginx.ingress.kubernetes.io/proxy-request-buffering: "off"
    owner: platform
spec:
  ingressClassName: "nginx"
  tls:
    - hosts:
      - team.example
      secretName: team-tls
  rules:
    - host: "team.example"
      http:
        paths:
          - {path: /, pathType: Prefix, backend: {service: {name: apiary-gateway, port: {name: http}}}}
    - host: "open.example"
      http:
        paths:
          - {path: /, pathType: Prefix, backend: {service: {name: apiary-gateway, port: {name: http}}}}
---
# Source: apiary/templates/migrate.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: apiary-migrate
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: migrate
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
    helm.sh/hook-weight: "-1"
    owner: platform
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: "apiary"
      app.kubernetes.io/instance: "apiary"
      app.kubernetes.io/component: migrate
  policyTypes: [Ingress, Egress]
  egress:
    - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]
    - ports: [{port: 5433}]
      to:
        - ipBlock:
            cidr: 10.1.0.0/24
    - ports:
      - port: 4317
---
# Source: apiary/templates/tests/selftest.yaml
# Exercises every service in a temporary community.
apiVersion: v1
kind: Pod
metadata:
  name: apiary-test
  namespace: "apiary"
  labels:
    apiary/operator: "true"
    app.kubernetes.io/component: test
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
    tier: jobs
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation
    owner: platform
spec:
  automountServiceAccountToken: false
  enableServiceLinks: false
  imagePullSecrets:
    - name: "pull"
  tolerations:
  - key: pool
    operator: Exists
  restartPolicy: Never
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    fsGroup: 65532
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile: {type: RuntimeDefault}
  containers:
    - name: selftest
      image: registry.example/apiary/apiary:1.2.3
      imagePullPolicy: IfNotPresent
      args:
        - selftest
        - --ingest=apiary-ingest:7401
        - --gateway=apiary-gateway:443
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
      env:
      - name: APIARY_AUTH_KEY
        valueFrom:
          secretKeyRef:
            key: operator.key
            name: apiary-auth
      - name: APIARY_AUTH_TRUSTED_KEYS
        valueFrom:
          secretKeyRef:
            key: trusted-keys
            name: apiary-auth
      - name: PGSSLROOTCERT
        value: /etc/postgres/ca.crt
      volumeMounts:
      - mountPath: /etc/postgres
        name: ca
        readOnly: true
      resources:
        limits:
          memory: 256Mi
        requests:
          cpu: 50m
          memory: 64Mi
  volumes:
    - configMap:
        name: postgres-ca
      name: ca
---
# Source: apiary/templates/communities.yaml
apiVersion: batch/v1
kind: Job
metadata:
  name: apiary-communities
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: communities
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    helm.sh/hook: post-install,post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
    helm.sh/hook-weight: "1"
    owner: platform
spec:
  activeDeadlineSeconds: 21600
  backoffLimit: 10
  # Another attempt cannot heal an invalid declaration or a conflict with stored data.
  podFailurePolicy:
    rules:
      - action: FailJob
        onExitCodes: {containerName: apply, operator: In, values: [2, 6]}
  template:
    metadata:
      labels:
        apiary/operator: "true"
        app.kubernetes.io/component: communities
        app.kubernetes.io/instance: apiary
        app.kubernetes.io/name: apiary
        app.kubernetes.io/part-of: apiary
        team: chat
        tier: jobs
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      imagePullSecrets:
        - name: "pull"
      tolerations:
      - key: pool
        operator: Exists
      volumes:
        - configMap:
            name: postgres-ca
          name: ca
        - name: declaration
          projected:
            sources:
              - configMap: {name: apiary-communities}
              - secret: {"items":[{"key":"client-secret","path":"secrets/sign-in/client-secret"}],"name":"sign-in"}
      restartPolicy: Never
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: apply
          image: registry.example/apiary/apiary:1.2.3
          imagePullPolicy: IfNotPresent
          terminationMessagePolicy: FallbackToLogsOnError
          args:
            - community
            - apply
            - /declaration/communities.yaml
            - --source=the values of the Helm release apiary/apiary
            - --ingest=apiary-ingest-current:7401
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          env:
            - name: APIARY_AUTH_KEY
              valueFrom: {secretKeyRef: {name: "apiary-auth", key: operator.key}}
            - name: APIARY_AUTH_TRUSTED_KEYS
              valueFrom: {secretKeyRef: {name: "apiary-auth", key: trusted-keys}}
            - name: PGSSLROOTCERT
              value: /etc/postgres/ca.crt
          volumeMounts:
            - mountPath: /etc/postgres
              name: ca
              readOnly: true
            - {name: declaration, mountPath: /declaration, readOnly: true}
          resources:
            limits:
              memory: 256Mi
            requests:
              cpu: 50m
              memory: 64Mi
---
# Source: apiary/templates/migrate.yaml
apiVersion: batch/v1
kind: Job
metadata:
  name: apiary-migrate
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: migrate
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: 1.2.3
    helm.sh/chart: apiary-0.11.0
    team: chat
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
    helm.sh/hook-weight: "0"
    owner: platform
spec:
  activeDeadlineSeconds: 21600
  backoffLimit: 10
  # After a refusal, retries would outlast Helm's timeout, and could then migrate under the old release.
  podFailurePolicy:
    rules:
      - action: FailJob
        onExitCodes: {containerName: migrate, operator: In, values: [6]}
  template:
    metadata:
      labels:
        app.kubernetes.io/component: migrate
        app.kubernetes.io/instance: apiary
        app.kubernetes.io/name: apiary
        app.kubernetes.io/part-of: apiary
        team: chat
        tier: jobs
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      imagePullSecrets:
        - name: "pull"
      tolerations:
      - key: pool
        operator: Exists
      volumes:
        - configMap:
            name: postgres-ca
          name: ca
      # Each attempt gets a new pod, which preserves the logs of failed attempts.
      restartPolicy: Never
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: migrate
          image: registry.example/apiary/apiary:1.2.3
          imagePullPolicy: IfNotPresent
          args: [migrate, up, --connections=543]
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          env:
            - name: DATABASE_URL
              valueFrom:
                secretKeyRef:
                  name: "apiary-owner"
                  key: "url"
            - name: PGSSLROOTCERT
              value: /etc/postgres/ca.crt
          volumeMounts:
            - mountPath: /etc/postgres
              name: ca
              readOnly: true
          resources:
            limits:
              memory: 256Mi
            requests:
              cpu: 50m
              memory: 64Mi
