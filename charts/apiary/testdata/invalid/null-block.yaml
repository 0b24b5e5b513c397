# wants: missing property 'networkPolicy'
networkPolicy:
