name: Migration review
description: Asks an admin to review any diff that changes a database migration.
trigger:
  on: diff_posted
  filter: str_contains(trigger_text, 'migrations/')
steps:
  - id: review
    action: request_approval
    from: role:admin
    prevent_self_approval: true
    message: "Review the migration by {{trigger.author | npub}}."
    timeout: 2d
    on_error: continue
  - id: verdict
    action: send_message
    reply_in_thread: true
    text: "Migration review: {{steps.review.output.status}}. {{steps.review.output.note}}"
