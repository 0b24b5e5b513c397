# `skaffold dev` builds the images, deploys them to the current kubectl context, and follows your edits. It prints
# a link that opens the workspace at http://localhost:3000. Unless the cluster is local, add --default-repo=REGISTRY.
apiVersion: skaffold/v4beta11
kind: Config
metadata: {name: apiary}
build:
  local: {useBuildkit: true}
  # Pods name their image by its content. A tag that changed with each commit would replace them all.
  tagPolicy: {customTemplate: {template: skaffold}}
  artifacts:
    - image: apiary/gateway
      docker: {dockerfile: deploy/docker/Dockerfile, buildArgs: {SERVICE: gateway, SOURCES: services/gateway}}
    - image: apiary/ingest
      docker: {dockerfile: deploy/docker/Dockerfile, buildArgs: {SERVICE: ingest, SOURCES: services/ingest}}
    - image: apiary/fanout
      docker: {dockerfile: deploy/docker/Dockerfile, buildArgs: {SERVICE: fanout, SOURCES: services/fanout}}
    - image: apiary/search
      docker: {dockerfile: deploy/docker/Dockerfile, buildArgs: {SERVICE: search, SOURCES: services/search}}
    - image: apiary/audit
      docker: {dockerfile: deploy/docker/Dockerfile, buildArgs: {SERVICE: audit, SOURCES: services/audit}}
    - image: apiary/workflow
      docker: {dockerfile: deploy/docker/Dockerfile, buildArgs: {SERVICE: workflow, SOURCES: services/workflow}}
    - image: apiary/media
      docker: {dockerfile: deploy/docker/Dockerfile, buildArgs: {SERVICE: media, SOURCES: services/media}}
    - image: apiary/apiary
      docker: {dockerfile: deploy/docker/Dockerfile, buildArgs: {SERVICE: apiary, SOURCES: services}}
deploy:
  helm:
    releases:
      - name: apiary
        chartPath: charts/apiary
        namespace: apiary
        createNamespace: true
        skipBuildDependencies: true
        wait: true
        valuesFiles: [charts/apiary/ci/evaluation-values.yaml]
        setValueTemplates:
          image.references.gateway: "{{.IMAGE_FULLY_QUALIFIED_apiary_gateway}}"
          image.references.ingest: "{{.IMAGE_FULLY_QUALIFIED_apiary_ingest}}"
          image.references.fanout: "{{.IMAGE_FULLY_QUALIFIED_apiary_fanout}}"
          image.references.search: "{{.IMAGE_FULLY_QUALIFIED_apiary_search}}"
          image.references.audit: "{{.IMAGE_FULLY_QUALIFIED_apiary_audit}}"
          image.references.workflow: "{{.IMAGE_FULLY_QUALIFIED_apiary_workflow}}"
          image.references.media: "{{.IMAGE_FULLY_QUALIFIED_apiary_media}}"
          image.references.apiary: "{{.IMAGE_FULLY_QUALIFIED_apiary_apiary}}"
    hooks:
      after:
        - host: {command: [helm, test, apiary, --namespace=apiary, --logs, --filter=name=apiary-test-owner-link]}
# Skaffold labels resources with the ID of its run. On a pod template, that would replace the pods at each start.
resourceSelector:
  allow:
    - {groupKind: Deployment.apps, image: [.*], podSpec: [.*], labels: [.metadata.labels]}
    - {groupKind: StatefulSet.apps, image: [.*], podSpec: [.*], labels: [.metadata.labels]}
portForward:
  - {resourceType: service, resourceName: apiary-gateway, namespace: apiary, port: 80, localPort: 3000}
profiles:
  - name: short-loop
    activation: [{command: dev}]
    patches:
      - {op: add, path: /deploy/helm/releases/0/valuesFiles/-, value: deploy/k8s/dev-values.yaml}
