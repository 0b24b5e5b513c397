# Minimal valid values. Each case in invalid/ is applied on top of them.
evaluation: {enabled: true}
