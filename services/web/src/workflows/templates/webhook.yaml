name: Announce from a webhook
trigger:
  on: webhook # with a body such as {"version": "1.2"}
steps:
  - id: announce
    action: send_message
    text: "Version {{inputs.version}} was released."
