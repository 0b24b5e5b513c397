# wants: unknown alert or SLO ApiaryTypo
prometheusRule: {enabled: true, disabled: [ApiaryTypo]}
