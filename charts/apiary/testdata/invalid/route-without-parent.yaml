# wants: httpRoute.parentRefs is required
httpRoute: {enabled: true}
