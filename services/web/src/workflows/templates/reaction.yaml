name: Claim with a reaction
trigger:
  on: reaction_added
  emoji: 👀
steps:
  - id: claim
    action: send_message
    reply_in_thread: true
    text: "{{trigger.author | name}} is looking into this."
