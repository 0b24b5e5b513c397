// Command gateway runs the gateway service.
package main

import (
	"github.com/apiary-relay/apiary/pkg/platform/boot"
	"github.com/apiary-relay/apiary/services/gateway"
)

func main() { boot.Main(gateway.Describe(&gateway.Config{}), nil) }
