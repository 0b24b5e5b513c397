# wants: at '/gateway/service': missing property 'port'
gateway: {service: {port: null}}
