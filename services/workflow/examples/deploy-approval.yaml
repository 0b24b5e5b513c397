name: Deploy approval
description: 'CI posts {"service": "api", "version": "1.4.2"}, and a channel admin approves the release.'
trigger:
  on: webhook
steps:
  - id: gate
    action: request_approval
    from: role:admin
    prevent_self_approval: true
    message: "Deploy {{trigger.service}} {{trigger.version}} to production?"
    timeout: 3d
  - id: deploy
    action: call_webhook
    url: "https://deploy.example.com/services/{{trigger.service}}/releases"
    body: '{"version": "{{trigger.version}}", "approver": "{{steps.gate.output.approver}}"}'
    retry: {attempts: 5, backoff: 10s}
    on_error: continue
  - id: announce
    if: steps_deploy_status == 'completed' && steps_deploy_output_status < 300
    action: set_channel_topic
    topic: "Production: {{trigger.service}} {{trigger.version}}"
  - id: report_failure
    if: steps_announce_status == 'skipped'
    action: send_message
    text: "Deploying {{trigger.service}} {{trigger.version}} failed. {{steps.deploy.output.error}}"
