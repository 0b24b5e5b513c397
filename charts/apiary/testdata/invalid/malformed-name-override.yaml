# wants: /nameOverride
nameOverride: My_App
