name: Deploy approval
trigger:
  on: message_posted
  filter: str_starts_with(trigger_text, '!deploy')
steps:
  - id: gate
    name: Ask for approval
    action: request_approval
    from: any
    prevent_self_approval: true
    message: "Approve {{trigger.text}}?"
  - id: announce
    name: Tell the channel
    action: send_message
    text: The deploy was approved.
