about: Every audit replica is killed every three seconds. The log has each change exactly once.
load: {subscribers: 40, rate: 45}
steps:
  - {every: 3s, kill: audit}
