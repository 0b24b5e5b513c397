# The second run of the linter in "make lint". A switch on a type that decides access must name every value,
# even if it has a default case. Otherwise that case would decide what a new role, read rule or caller may do.
version: "2"

run:
  tests: false

linters:
  default: none
  enable: [exhaustive]
  settings:
    exhaustive:
      only-types:
        - /pkg/nostr/kind\.(Readers|Scope|Sender)$
        - /pkg/nostr/blossom\.Verb$
        - /pkg/api\.(Access|Caller|TransferMode)$
        - /pkg/model/(access\.Role|gitrepo\.Role|origin\.Means|workflow\.Approver)$
        - /stepup\.Exemption$
        - /channel\.(Role|Type)$
        - /policy\.AddPolicy$
        - /moderation\.ReportAction$
        - /githost\.API$
  exclusions:
    generated: strict
