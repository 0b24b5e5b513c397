# wants: /image/digests/gateway
image: {digests: {gateway: latest}}
