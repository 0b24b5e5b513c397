name: Daily standup
description: Prompts for updates every weekday morning and sends a reminder two hours later.
trigger:
  on: schedule
  cron: "30 9 * * MON-FRI"
  timezone: America/New_York
steps:
  - id: prompt
    action: send_message
    text: "Standup: what did you finish, what is next, and what is blocking you?"
  - id: wait
    action: delay
    duration: 2h
  - id: remind
    action: send_message
    text: Last call for standup updates.
