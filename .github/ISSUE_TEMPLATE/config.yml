contact_links:
  - name: Report a vulnerability
    url: https://github.com/apiary-relay/apiary/security/policy
    about: Do not describe a vulnerability in a public issue.
