# `skaffold dev` builds the images locally and deploys them to the current kubectl context.
# It prints a link that opens the workspace at http://localhost:3000.
apiVersion: skaffold/v4beta11
kind: Config
metadata: {name: apiary}
build:
  local: {push: false, useBuildkit: true}
  artifacts:
    - {image: apiary/gateway, context: ., docker: {dockerfile: deploy/docker/Dockerfile, buildArgs: {SERVICE: gateway}}}
    - {image: apiary/ingest, context: ., docker: {dockerfile: deploy/docker/Dockerfile, buildArgs: {SERVICE: ingest}}}
    - {image: apiary/fanout, context: ., docker: {dockerfile: deploy/docker/Dockerfile, buildArgs: {SERVICE: fanout}}}
    - {image: apiary/search, context: ., docker: {dockerfile: deploy/docker/Dockerfile, buildArgs: {SERVICE: search}}}
    - {image: apiary/audit, context: ., docker: {dockerfile: deploy/docker/Dockerfile, buildArgs: {SERVICE: audit}}}
    - {image: apiary/workflow, context: ., docker: {dockerfile: deploy/docker/Dockerfile, buildArgs: {SERVICE: workflow}}}
    - {image: apiary/media, context: ., docker: {dockerfile: deploy/docker/Dockerfile, buildArgs: {SERVICE: media}}}
    - {image: apiary/apiary, context: ., docker: {dockerfile: deploy/docker/Dockerfile, buildArgs: {SERVICE: apiary}}}
deploy:
  helm:
    releases:
      - name: apiary
        chartPath: charts/apiary
        namespace: apiary
        createNamespace: true
        wait: true
        valuesFiles: [charts/apiary/ci/evaluation-values.yaml]
        # Skaffold tags each local image with its image ID.
        setValueTemplates:
          image.tags.gateway: "{{.IMAGE_TAG_apiary_gateway}}"
          image.tags.ingest: "{{.IMAGE_TAG_apiary_ingest}}"
          image.tags.fanout: "{{.IMAGE_TAG_apiary_fanout}}"
          image.tags.search: "{{.IMAGE_TAG_apiary_search}}"
          image.tags.audit: "{{.IMAGE_TAG_apiary_audit}}"
          image.tags.workflow: "{{.IMAGE_TAG_apiary_workflow}}"
          image.tags.media: "{{.IMAGE_TAG_apiary_media}}"
          image.tags.apiary: "{{.IMAGE_TAG_apiary_apiary}}"
    hooks:
      after:
        - host: {command: [helm, test, apiary, --namespace=apiary, --logs, --filter=name=apiary-test-owner-link]}
portForward:
  - {resourceType: service, resourceName: apiary-gateway, namespace: apiary, port: 80, localPort: 3000}
