---
# Source: apiary/templates/evaluation.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: apiary-postgres
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: postgres
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: "apiary"
      app.kubernetes.io/instance: "apiary"
      app.kubernetes.io/component: postgres
  policyTypes: [Ingress, Egress]
  ingress:
    - ports: [{port: 5432}]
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
              app.kubernetes.io/component: ingest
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
              app.kubernetes.io/component: search
        -
          podSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: workflow
        -
          podSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: migrate
---
# Source: apiary/templates/evaluation.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: apiary-nats
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: nats
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: "apiary"
      app.kubernetes.io/instance: "apiary"
      app.kubernetes.io/component: nats
  policyTypes: [Ingress, Egress]
  ingress:
    - ports: [{port: 4222}]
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
        -
          podSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: ingest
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
              app.kubernetes.io/component: search
        -
          podSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: workflow
    - ports: [{port: 6222}]
      from:
        -
          podSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: nats
  egress:
    - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]
    - ports: [{port: 6222}]
      to:
        -
          podSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: nats
---
# Source: apiary/templates/migrate.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: apiary-migrate-fe2c75c6
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: migrate
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: "apiary"
      app.kubernetes.io/instance: "apiary"
      app.kubernetes.io/component: migrate
  policyTypes: [Ingress, Egress]
  egress:
    - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]
    - ports: [{port: 5432}]
      to:
        -
          podSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: postgres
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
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
        -
          podSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: postgres
    - ports: [{port: 4222}]
      to:
        -
          podSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: nats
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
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
        -
          podSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: nats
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: "apiary"
      app.kubernetes.io/instance: "apiary"
      app.kubernetes.io/component: gateway
  policyTypes: [Ingress, Egress]
  ingress:
    - ports: [{port: 3000}]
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
        -
          podSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: nats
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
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
  egress:
    - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]
    - ports:
      - port: 443
    - ports: [{port: 5432}]
      to:
        -
          podSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: postgres
    - ports: [{port: 4222}]
      to:
        -
          podSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: nats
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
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
        -
          podSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: postgres
    - ports: [{port: 4222}]
      to:
        -
          podSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: nats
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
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
  egress:
    - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]
    - ports: [{port: 5432}]
      to:
        -
          podSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: postgres
    - ports: [{port: 4222}]
      to:
        -
          podSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: nats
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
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
        -
          podSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: postgres
    - ports: [{port: 4222}]
      to:
        -
          podSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: nats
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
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
  name: apiary-search
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: search
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
spec:
  maxUnavailable: 1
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
data:
  communities.yaml: "{\"communities\":[{\"access\":\"closed\",\"host\":\"localhost\"}]}"
---
# Source: apiary/templates/evaluation.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: apiary-nats
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: nats
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
data:
  nats.conf: |
    server_name: $POD_NAME
    http: 8222
    jetstream {
      store_dir: /data
      max_mem: 256M
    }
    authorization { user: apiary, password: $NATS_PASSWORD }
    cluster {
      name: "apiary"
      listen: 0.0.0.0:6222
      routes: [
        nats://apiary-nats-0.apiary-nats:6222
        nats://apiary-nats-1.apiary-nats:6222
        nats://apiary-nats-2.apiary-nats:6222
      ]
    }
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
data:
  APIARY_ADMIN_LISTEN: "0.0.0.0:9090"
  APIARY_DRAIN_TIMEOUT: "45s"
  APIARY_GRPC_LISTEN: "0.0.0.0:7404"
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
data:
  APIARY_ADMIN_LISTEN: "0.0.0.0:9090"
  APIARY_DRAIN_TIMEOUT: "45s"
  APIARY_GRPC_LISTEN: "0.0.0.0:7402"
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
data:
  APIARY_ADMIN_LISTEN: "0.0.0.0:9090"
  APIARY_AUDIT_FALLBACK: "apiary-audit:7404"
  APIARY_AUDIT_TARGETS: "dns:///apiary-audit-peers:7404"
  APIARY_DRAIN_TIMEOUT: "45s"
  APIARY_FANOUT_FALLBACK: "apiary-fanout:7402"
  APIARY_FANOUT_TARGETS: "dns:///apiary-fanout-peers:7402"
  APIARY_GATEWAY_LISTEN: "0.0.0.0:3000"
  APIARY_INGEST_FALLBACK: "apiary-ingest:7401"
  APIARY_INGEST_TARGETS: "dns:///apiary-ingest-peers:7401"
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
data:
  APIARY_ADMIN_LISTEN: "0.0.0.0:9090"
  APIARY_DRAIN_TIMEOUT: "45s"
  APIARY_GRPC_LISTEN: "0.0.0.0:7401"
  APIARY_INGEST_PRESENCE_REPLICAS: "3"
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
data:
  APIARY_ADMIN_LISTEN: "0.0.0.0:9090"
  APIARY_DATA: "/data"
  APIARY_DRAIN_TIMEOUT: "45s"
  APIARY_GRPC_LISTEN: "0.0.0.0:7406"
  APIARY_INGEST_FALLBACK: "apiary-ingest:7401"
  APIARY_INGEST_TARGETS: "dns:///apiary-ingest-peers:7401"
  APIARY_MAX_CLOCK_SKEW: "15m"
  APIARY_MAX_CONTENT_SIZE: "256KiB"
  APIARY_MAX_LIMIT: "1000"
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
data:
  APIARY_ADMIN_LISTEN: "0.0.0.0:9090"
  APIARY_DRAIN_TIMEOUT: "45s"
  APIARY_GRPC_LISTEN: "0.0.0.0:7403"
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
data:
  APIARY_ADMIN_LISTEN: "0.0.0.0:9090"
  APIARY_DRAIN_TIMEOUT: "45s"
  APIARY_GRPC_LISTEN: "0.0.0.0:7405"
  APIARY_INGEST_FALLBACK: "apiary-ingest:7401"
  APIARY_INGEST_TARGETS: "dns:///apiary-ingest-peers:7401"
  APIARY_MAX_CLOCK_SKEW: "15m"
  APIARY_MAX_CONTENT_SIZE: "256KiB"
  APIARY_MAX_LIMIT: "1000"
---
# Source: apiary/templates/media-volume.yaml
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: apiary-media
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: media
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
  annotations:
    helm.sh/resource-policy: keep
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: "30Gi"}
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: "apiary"
    app.kubernetes.io/instance: "apiary"
    app.kubernetes.io/component: gateway
  ports:
    - {name: http, port: 80, targetPort: http, appProtocol: http}
---
# Source: apiary/templates/evaluation.yaml
# Bundled Postgres and NATS for evaluation. NOT FOR PRODUCTION.
apiVersion: v1
kind: Service
metadata:
  name: apiary-postgres
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: postgres
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
spec:
  clusterIP: None
  selector:
    app.kubernetes.io/name: "apiary"
    app.kubernetes.io/instance: "apiary"
    app.kubernetes.io/component: postgres
  ports:
    - {name: postgres, port: 5432, targetPort: postgres, appProtocol: tcp}
---
# Source: apiary/templates/evaluation.yaml
apiVersion: v1
kind: Service
metadata:
  name: apiary-nats
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: nats
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
spec:
  clusterIP: None
  # NATS servers must discover each other to become ready.
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: "apiary"
    app.kubernetes.io/instance: "apiary"
    app.kubernetes.io/component: nats
  ports:
    - {name: nats, port: 4222, targetPort: nats, appProtocol: tcp}
    - {name: cluster, port: 6222, targetPort: cluster, appProtocol: tcp}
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
spec:
  selector:
    apiary/revision: d7ba12a32b5983a8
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
spec:
  selector:
    app.kubernetes.io/name: "apiary"
    app.kubernetes.io/instance: "apiary"
    app.kubernetes.io/component: workflow
  ports:
    - {name: tcp, port: 7405, targetPort: tcp, appProtocol: tcp}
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
spec:
  replicas: 2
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
      annotations:
        checksum/config: 336966c995f9afdf092f86ac5bbf0ce7818269c25c6a6fa7c2b8dba8210d4663
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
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
          image: apiary/audit:dev
          imagePullPolicy: Never
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          envFrom:
            - configMapRef: {name: apiary-audit}
          env:
            - name: APIARY_NATS_URL
              valueFrom: {secretKeyRef: {name: "apiary-generated-passwords", key: "nats-url"}}
            - name: APIARY_AUTH_KEY
              valueFrom: {secretKeyRef: {name: "apiary-generated-keys", key: audit.key}}
            - name: APIARY_AUTH_TRUSTED_KEYS
              valueFrom: {secretKeyRef: {name: "apiary-generated-keys", key: trusted-keys}}
            - name: APIARY_AUDIT_SIGNING_KEY
              valueFrom: {secretKeyRef: {name: "apiary-generated-keys", key: "audit-key"}}
            - name: APIARY_POSTGRES_URL_FILE
              value: /etc/apiary/postgres-login/postgres-url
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
              cpu: 25m
              memory: 128Mi
          volumeMounts:
            - mountPath: /etc/apiary/postgres-login
              name: postgres-login
              readOnly: true
      volumes:
        - name: postgres-login
          secret:
            items:
            - key: postgres-url
              path: postgres-url
            secretName: apiary-generated-passwords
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
spec:
  replicas: 2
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
      annotations:
        checksum/config: fdb34ec93cde6e912c46c64db7ea261404ee30d0214a0501eaf58e23df7a66c2
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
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
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/name: "apiary"
              app.kubernetes.io/instance: "apiary"
              app.kubernetes.io/component: fanout
          matchLabelKeys: [pod-template-hash]
      containers:
        - name: fanout
          image: apiary/fanout:dev
          imagePullPolicy: Never
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          envFrom:
            - configMapRef: {name: apiary-fanout}
          env:
            - name: APIARY_NATS_URL
              valueFrom: {secretKeyRef: {name: "apiary-generated-passwords", key: "nats-url"}}
            - name: APIARY_AUTH_KEY
              valueFrom: {secretKeyRef: {name: "apiary-generated-keys", key: fanout.key}}
            - name: APIARY_AUTH_TRUSTED_KEYS
              valueFrom: {secretKeyRef: {name: "apiary-generated-keys", key: trusted-keys}}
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
              cpu: 25m
              memory: 256Mi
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
spec:
  replicas: 2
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
      annotations:
        checksum/config: 848f4bd3bc8d7b9a0d00d8b95889930d66a17eae4ce2d36ec7f113ac8edae925
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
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
          image: apiary/gateway:dev
          imagePullPolicy: Never
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          envFrom:
            - configMapRef: {name: apiary-gateway}
          env:
            - name: APIARY_NATS_URL
              valueFrom: {secretKeyRef: {name: "apiary-generated-passwords", key: "nats-url"}}
            - name: APIARY_AUTH_KEY
              valueFrom: {secretKeyRef: {name: "apiary-generated-keys", key: gateway.key}}
            - name: APIARY_AUTH_TRUSTED_KEYS
              valueFrom: {secretKeyRef: {name: "apiary-generated-keys", key: trusted-keys}}
            - name: APIARY_GATEWAY_RELAY_PUBKEY
              valueFrom: {secretKeyRef: {name: "apiary-generated-keys", key: "relay-pubkey"}}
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
              cpu: 25m
              memory: 256Mi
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
spec:
  replicas: 2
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
        apiary/revision: d7ba12a32b5983a8
        app.kubernetes.io/component: ingest
        app.kubernetes.io/instance: apiary
        app.kubernetes.io/name: apiary
        app.kubernetes.io/part-of: apiary
      annotations:
        checksum/config: 5566c1a0fd24d2f8e4a53e655133621515ca6d4ffb41337f0ee0c9c02006a00e
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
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
          image: apiary/ingest:dev
          imagePullPolicy: Never
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          envFrom:
            - configMapRef: {name: apiary-ingest}
          env:
            - name: APIARY_NATS_URL
              valueFrom: {secretKeyRef: {name: "apiary-generated-passwords", key: "nats-url"}}
            - name: APIARY_AUTH_KEY
              valueFrom: {secretKeyRef: {name: "apiary-generated-keys", key: ingest.key}}
            - name: APIARY_AUTH_TRUSTED_KEYS
              valueFrom: {secretKeyRef: {name: "apiary-generated-keys", key: trusted-keys}}
            - name: APIARY_INGEST_ESCROW_SECRET
              valueFrom: {secretKeyRef: {name: "apiary-generated-keys", key: "escrow-secret"}}
            - name: APIARY_INGEST_RELAY_KEY
              valueFrom: {secretKeyRef: {name: "apiary-generated-keys", key: "relay-key"}}
            - name: APIARY_POSTGRES_URL_FILE
              value: /etc/apiary/postgres-login/postgres-url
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
              cpu: 25m
              memory: 256Mi
          volumeMounts:
            - mountPath: /etc/apiary/postgres-login
              name: postgres-login
              readOnly: true
      volumes:
        - name: postgres-login
          secret:
            items:
            - key: postgres-url
              path: postgres-url
            secretName: apiary-generated-passwords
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
spec:
  replicas: 1
  revisionHistoryLimit: 5
  minReadySeconds: 30
  # Kubernetes requires a deadline that exceeds minReadySeconds. Its default is 600.
  progressDeadlineSeconds: 630
  strategy:
    type: Recreate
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
      annotations:
        checksum/config: 49b1ca516b4c8f827f5eabe892d22d7e1b180be35b231a6b8e27794417cdbf3d
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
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
          image: apiary/media:dev
          imagePullPolicy: Never
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          envFrom:
            - configMapRef: {name: apiary-media}
          env:
            - name: APIARY_NATS_URL
              valueFrom: {secretKeyRef: {name: "apiary-generated-passwords", key: "nats-url"}}
            - name: APIARY_AUTH_KEY
              valueFrom: {secretKeyRef: {name: "apiary-generated-keys", key: media.key}}
            - name: APIARY_AUTH_TRUSTED_KEYS
              valueFrom: {secretKeyRef: {name: "apiary-generated-keys", key: trusted-keys}}
            - name: APIARY_POSTGRES_URL_FILE
              value: /etc/apiary/postgres-login/postgres-url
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
              cpu: 25m
              memory: 256Mi
          volumeMounts:
            - mountPath: /data
              name: data
            - mountPath: /etc/apiary/postgres-login
              name: postgres-login
              readOnly: true
      volumes:
        - name: data
          persistentVolumeClaim:
            claimName: apiary-media
        - name: postgres-login
          secret:
            items:
            - key: postgres-url
              path: postgres-url
            secretName: apiary-generated-passwords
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
spec:
  replicas: 2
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
      annotations:
        checksum/config: b7ab110be1698dcc43c4b7e05e2907b3583c297a2743395052e9cc8dcdb50bbe
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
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
          image: apiary/search:dev
          imagePullPolicy: Never
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          envFrom:
            - configMapRef: {name: apiary-search}
          env:
            - name: APIARY_NATS_URL
              valueFrom: {secretKeyRef: {name: "apiary-generated-passwords", key: "nats-url"}}
            - name: APIARY_AUTH_KEY
              valueFrom: {secretKeyRef: {name: "apiary-generated-keys", key: search.key}}
            - name: APIARY_AUTH_TRUSTED_KEYS
              valueFrom: {secretKeyRef: {name: "apiary-generated-keys", key: trusted-keys}}
            - name: APIARY_POSTGRES_URL_FILE
              value: /etc/apiary/postgres-login/postgres-url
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
              cpu: 25m
              memory: 256Mi
          volumeMounts:
            - mountPath: /etc/apiary/postgres-login
              name: postgres-login
              readOnly: true
      volumes:
        - name: postgres-login
          secret:
            items:
            - key: postgres-url
              path: postgres-url
            secretName: apiary-generated-passwords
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
spec:
  replicas: 2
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
      annotations:
        checksum/config: 5b92493b5d824b62fdea4bd59c4f60ad8a82c09f428c0a23b4b036ad345152e0
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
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
          image: apiary/workflow:dev
          imagePullPolicy: Never
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          envFrom:
            - configMapRef: {name: apiary-workflow}
          env:
            - name: APIARY_NATS_URL
              valueFrom: {secretKeyRef: {name: "apiary-generated-passwords", key: "nats-url"}}
            - name: APIARY_AUTH_KEY
              valueFrom: {secretKeyRef: {name: "apiary-generated-keys", key: workflow.key}}
            - name: APIARY_AUTH_TRUSTED_KEYS
              valueFrom: {secretKeyRef: {name: "apiary-generated-keys", key: trusted-keys}}
            - name: APIARY_POSTGRES_URL_FILE
              value: /etc/apiary/postgres-login/postgres-url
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
              cpu: 25m
              memory: 128Mi
          volumeMounts:
            - mountPath: /etc/apiary/postgres-login
              name: postgres-login
              readOnly: true
      volumes:
        - name: postgres-login
          secret:
            items:
            - key: postgres-url
              path: postgres-url
            secretName: apiary-generated-passwords
---
# Source: apiary/templates/evaluation.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: apiary-postgres
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: postgres
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
spec:
  serviceName: apiary-postgres
  replicas: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: "apiary"
      app.kubernetes.io/instance: "apiary"
      app.kubernetes.io/component: postgres
  template:
    metadata:
      labels:
        app.kubernetes.io/component: postgres
        app.kubernetes.io/instance: apiary
        app.kubernetes.io/name: apiary
        app.kubernetes.io/part-of: apiary
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        runAsGroup: 999
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: postgres
          image: postgres:17-bookworm
          imagePullPolicy: IfNotPresent
          args: [-c, max_connections=200]
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          env:
            - {name: POSTGRES_USER, value: apiary}
            - {name: POSTGRES_DB, value: apiary}
            - {name: PGDATA, value: /var/lib/postgresql/data/pgdata}
            - name: POSTGRES_PASSWORD
              valueFrom: {secretKeyRef: {name: apiary-generated-passwords, key: postgres-password}}
          ports:
            - {name: postgres, containerPort: 5432}
          # The image sets the password only in a new volume. This makes the Secret decide at every start, and
          # finishes before the pod is ready.
          lifecycle:
            postStart:
              exec:
                command:
                  - sh
                  - -c
                  - |
                    until pg_isready -q -h 127.0.0.1 -U apiary; do sleep 0.2; done
                    psql -X -U apiary -v ON_ERROR_STOP=1 <<'SQL'
                    \getenv password POSTGRES_PASSWORD
                    ALTER ROLE apiary PASSWORD :'password';
                    SQL
          readinessProbe:
            exec: {command: [pg_isready, -q, -h, 127.0.0.1, -U, apiary, -d, apiary]}
            periodSeconds: 2
            timeoutSeconds: 3
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 100m
              memory: 256Mi
          volumeMounts:
            - {name: data, mountPath: /var/lib/postgresql/data}
            - {name: run, mountPath: /var/run/postgresql}
            - {name: tmp, mountPath: /tmp}
            - {name: shm, mountPath: /dev/shm}
      volumes:
        - {name: run, emptyDir: {}}
        - {name: tmp, emptyDir: {}}
        - {name: shm, emptyDir: {medium: Memory, sizeLimit: 256Mi}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 8Gi}}
---
# Source: apiary/templates/evaluation.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: apiary-nats
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: nats
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
spec:
  serviceName: apiary-nats
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: "apiary"
      app.kubernetes.io/instance: "apiary"
      app.kubernetes.io/component: nats
  template:
    metadata:
      labels:
        app.kubernetes.io/component: nats
        app.kubernetes.io/instance: apiary
        app.kubernetes.io/name: apiary
        app.kubernetes.io/part-of: apiary
      annotations:
        checksum/config: 7bbe43b3ad3593b0eb083c29c65533d436d6db68615874516fa12dc04d33651e
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: nats
          image: nats:2.12-alpine
          imagePullPolicy: IfNotPresent
          args: [--config, /etc/nats/nats.conf]
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NATS_PASSWORD
              valueFrom: {secretKeyRef: {name: apiary-generated-passwords, key: nats-password}}
          ports:
            - {name: nats, containerPort: 4222}
            - {name: cluster, containerPort: 6222}
            - {name: monitor, containerPort: 8222}
          startupProbe:
            httpGet: {path: /healthz, port: monitor}
            periodSeconds: 2
            failureThreshold: 90
          livenessProbe:
            httpGet: {path: "/healthz?js-server-only=true", port: monitor}
            periodSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: "/healthz?js-server-only=true", port: monitor}
            periodSeconds: 5
          resources:
            limits:
              memory: 768Mi
            requests:
              cpu: 50m
              memory: 128Mi
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: config, mountPath: /etc/nats, readOnly: true}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - {name: config, configMap: {name: apiary-nats}}
        - {name: tmp, emptyDir: {}}
        - {name: data, emptyDir: {}}
---
# Source: apiary/templates/migrate.yaml
apiVersion: batch/v1
kind: Job
metadata:
  name: apiary-migrate-fe2c75c6
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: migrate
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
spec:
  activeDeadlineSeconds: 21600
  backoffLimit: 10
  template:
    metadata:
      labels:
        app.kubernetes.io/component: migrate
        app.kubernetes.io/instance: apiary
        app.kubernetes.io/name: apiary
        app.kubernetes.io/part-of: apiary
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # Each attempt gets a new pod, which preserves the logs of failed attempts.
      restartPolicy: Never
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      initContainers:
        # Otherwise, the Job's backoff would grow to minutes while Postgres starts.
        - name: await-postgres
          image: postgres:17-bookworm
          imagePullPolicy: IfNotPresent
          command: [sh, -c, 'until psql -Xw -c "" "$URL"; do sleep 1; done']
          env:
            - {name: PGCONNECT_TIMEOUT, value: "2"}
            - name: URL
              valueFrom: {secretKeyRef: {name: apiary-generated-passwords, key: postgres-url}}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          resources:
            limits:
              memory: 256Mi
            requests:
              cpu: 50m
              memory: 64Mi
      containers:
        - name: migrate
          image: apiary/apiary:dev
          imagePullPolicy: Never
          args: [migrate, up]
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          env:
            - name: DATABASE_URL
              valueFrom:
                secretKeyRef:
                  name: "apiary-generated-passwords"
                  key: "postgres-url"
          resources:
            limits:
              memory: 256Mi
            requests:
              cpu: 50m
              memory: 64Mi
---
# Source: apiary/templates/keys.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: apiary-keys
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: keys
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-weight: "-4"
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: "apiary"
      app.kubernetes.io/instance: "apiary"
      app.kubernetes.io/component: keys
  policyTypes: [Ingress, Egress]
  egress:
    - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]
    - {}
---
# Source: apiary/templates/keys.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: apiary-keys
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: keys
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-weight: "-4"
---
# Source: apiary/templates/keys.yaml
# The Job can request no Secret, and change or delete none.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: apiary-keys
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: keys
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-weight: "-4"
rules:
  - {apiGroups: [""], resources: [secrets], verbs: [create]}
---
# Source: apiary/templates/keys.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: apiary-keys
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: keys
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-weight: "-3"
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: apiary-keys}
subjects:
  - {kind: ServiceAccount, name: apiary-keys, namespace: "apiary"}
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  automountServiceAccountToken: false
  enableServiceLinks: false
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
      image: apiary/apiary:dev
      imagePullPolicy: Never
      args:
        - selftest
        - --ingest=apiary-ingest:7401
        - --gateway=apiary-gateway:80
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
      env:
      - name: APIARY_AUTH_KEY
        valueFrom:
          secretKeyRef:
            key: operator.key
            name: apiary-generated-keys
      - name: APIARY_AUTH_TRUSTED_KEYS
        valueFrom:
          secretKeyRef:
            key: trusted-keys
            name: apiary-generated-keys
      resources:
        limits:
          memory: 256Mi
        requests:
          cpu: 50m
          memory: 64Mi
---
# Source: apiary/templates/tests/selftest.yaml
# Prints a one-time link that makes its user an owner of the evaluation's community.
apiVersion: v1
kind: Pod
metadata:
  name: apiary-test-owner-link
  namespace: "apiary"
  labels:
    apiary/operator: "true"
    app.kubernetes.io/component: test
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  automountServiceAccountToken: false
  enableServiceLinks: false
  restartPolicy: Never
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    fsGroup: 65532
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile: {type: RuntimeDefault}
  containers:
    - name: community
      image: apiary/apiary:dev
      imagePullPolicy: Never
      args:
        - community
        - invite-owner
        - localhost
        - --ingest=apiary-ingest:7401
        - --link=http://localhost:3000
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
      env:
      - name: APIARY_AUTH_KEY
        valueFrom:
          secretKeyRef:
            key: operator.key
            name: apiary-generated-keys
      - name: APIARY_AUTH_TRUSTED_KEYS
        valueFrom:
          secretKeyRef:
            key: trusted-keys
            name: apiary-generated-keys
      resources:
        limits:
          memory: 256Mi
        requests:
          cpu: 50m
          memory: 64Mi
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
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
  annotations:
    helm.sh/hook: post-install,post-upgrade,post-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
    helm.sh/hook-weight: "1"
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
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      volumes:
        - name: declaration
          projected:
            sources:
              - configMap: {name: apiary-communities}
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
          image: apiary/apiary:dev
          imagePullPolicy: Never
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
              valueFrom: {secretKeyRef: {name: "apiary-generated-keys", key: operator.key}}
            - name: APIARY_AUTH_TRUSTED_KEYS
              valueFrom: {secretKeyRef: {name: "apiary-generated-keys", key: trusted-keys}}
          volumeMounts:
            - {name: declaration, mountPath: /declaration, readOnly: true}
          resources:
            limits:
              memory: 256Mi
            requests:
              cpu: 50m
              memory: 64Mi
---
# Source: apiary/templates/keys.yaml
apiVersion: batch/v1
kind: Job
metadata:
  name: apiary-keys
  namespace: "apiary"
  labels:
    app.kubernetes.io/component: keys
    app.kubernetes.io/instance: apiary
    app.kubernetes.io/managed-by: Helm
    app.kubernetes.io/name: apiary
    app.kubernetes.io/part-of: apiary
    app.kubernetes.io/version: dev
    helm.sh/chart: apiary-0.11.0
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
    helm.sh/hook-weight: "-2"
spec:
  backoffLimit: 10
  template:
    metadata:
      labels:
        app.kubernetes.io/component: keys
        app.kubernetes.io/instance: apiary
        app.kubernetes.io/name: apiary
        app.kubernetes.io/part-of: apiary
    spec:
      automountServiceAccountToken: true
      enableServiceLinks: false
      serviceAccountName: apiary-keys
      restartPolicy: Never
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      volumes:
        - {name: tmp, emptyDir: {medium: Memory, sizeLimit: 1Mi}}
        - name: existing
          projected:
            sources:
              - secret: {name: "apiary-generated-keys", optional: true, items: [{key: trusted-keys, path: "apiary-generated-keys"}]}
              - secret: {name: "apiary-generated-passwords", optional: true, items: [{key: nats-password, path: "apiary-generated-passwords"}]}
      containers:
        - name: keys
          image: apiary/apiary:dev
          imagePullPolicy: Never
          args:
            - auth
            - create-secrets
            - --namespace=apiary
            - --keys=apiary-generated-keys
            - --passwords=apiary-generated-passwords
            - --release=apiary
            - --existing=/existing
            - "--label=app.kubernetes.io/component=keys"
            - "--label=app.kubernetes.io/managed-by=Helm"
            - "--label=app.kubernetes.io/name=apiary"
            - "--label=app.kubernetes.io/part-of=apiary"
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
            - {name: existing, mountPath: /existing, readOnly: true}
          resources:
            limits:
              memory: 256Mi
            requests:
              cpu: 50m
              memory: 64Mi
