about: Membership changes rapidly while the services that enforce access are killed.
load: {private: 6, public: 2, churners: 8, churn: 100ms}
steps:
  - {at: 4s, every: 10s, kill: next fanout}
  - {at: 7s, every: 10s, kill: next search}
  - {at: 9s, every: 20s, kill: next gateway}
