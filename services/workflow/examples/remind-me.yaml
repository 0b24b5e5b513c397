name: Remind me
description: React to a message with an alarm clock to get a direct message about it the next day.
trigger:
  on: reaction_added
  emoji: "⏰"
steps:
  - id: confirm
    action: add_reaction
    emoji: "👍"
  - id: wait
    action: delay
    duration: 1d
  - id: remind
    action: send_dm
    to: "{{trigger.author}}"
    text: "Reminder: message {{trigger.message_id}} in {{trigger.channel_id}}."
