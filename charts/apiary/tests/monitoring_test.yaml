suite: monitoring and autoscaling on gauges
values: [../testdata/base.yaml]
release: {name: apiary, namespace: chat}
capabilities: {majorVersion: "1", minorVersion: "37"}
tests:
  - it: narrows the rules to the release and applies overrides
    templates: [templates/monitoring.yaml]
    set:
      prometheusRule:
        {enabled: true, disabled: [ApiaryDeadLetters], alertLabels: {team: chat}, objectives: {connect-availability: 0.9995}}
    asserts:
      - equal: {path: "spec.groups[0].rules[0].expr", value: '0.9995 * group by (relay) (up{relay="chat/apiary"})'}
      - equal:
          path: spec.groups[1].rules[?(@.alert=="ApiaryServiceDown")].labels
          value: {severity: critical, team: chat, namespace: chat}
      - notExists: {path: 'spec.groups[1].rules[?(@.alert=="ApiaryDeadLetters")]'}
      - notExists: {path: 'spec.groups[1].rules[?(@.alert=="ApiaryBackupOverdue")]'}
  - it: alerts on scheduled backups
    templates: [templates/monitoring.yaml]
    set:
      prometheusRule.enabled: true
      backup: {enabled: true, recipients: [age1example], existingClaim: backups, overdueHours: 180}
    asserts:
      - matchRegex: {path: 'spec.groups[1].rules[?(@.alert=="ApiaryBackupOverdue")].expr', pattern: "/ 3600 > 180$"}
  - it: sets the label that the rules select
    templates: [templates/monitoring.yaml]
    set: {networkPolicy.enabled: false, serviceMonitor.enabled: true}
    asserts:
      - contains: {path: "spec.endpoints[0].relabelings", content: {action: replace, targetLabel: relay, replacement: chat/apiary}}
  - it: publishes the dashboards for the sidecar
    templates: [templates/monitoring.yaml]
    set: {dashboards.enabled: true}
    asserts:
      - equal: {path: metadata.labels.grafana_dashboard, value: "1"}
      - matchRegex: {path: 'data["apiary-overview.json"]', pattern: '"uid":"apiary-overview"'}
  - it: scales on a gauge with an HPA
    templates: [templates/workloads.yaml]
    set:
      fanout.autoscaling: &autoscaling {enabled: true, targetGauges: {apiary_fanout_subscriptions: 1000000}}
    documentSelector: {path: kind, value: HorizontalPodAutoscaler}
    asserts:
      - equal:
          path: spec.metrics[1].pods
          value: {metric: {name: apiary_fanout_subscriptions}, target: {type: AverageValue, averageValue: "1000000"}}
  - it: scales on a gauge with KEDA
    templates: [templates/workloads.yaml]
    set:
      fanout.autoscaling: *autoscaling
      keda: {enabled: true, prometheusURL: "http://prometheus", authentication: token}
    documentSelector: {path: kind, value: ScaledObject}
    asserts:
      - equal: {path: "spec.triggers[0].metadata.value", value: "70"}
      - equal: {path: "spec.triggers[1].metadata.query", value: 'sum(apiary_fanout_subscriptions{relay="chat/apiary", job="fanout"})'}
      - equal: {path: "spec.triggers[1].metadata.authModes", value: bearer}
      - equal: {path: "spec.triggers[1].authenticationRef.name", value: token}
