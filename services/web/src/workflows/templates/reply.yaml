name: Acknowledge requests
trigger:
  on: message_posted
  filter: "!trigger_is_reply"
steps:
  - id: thank
    action: send_message
    reply_in_thread: true
    text: "Thanks, {{trigger.author | name}}. Someone will answer in this thread."
