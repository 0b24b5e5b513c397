# wants: /image/tags
image: {tags: {fan-out: "1"}}
