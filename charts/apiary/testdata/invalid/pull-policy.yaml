# wants: /image/pullPolicy
image: {pullPolicy: Sometimes}
