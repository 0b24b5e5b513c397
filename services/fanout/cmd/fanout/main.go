// Command fanout runs the fanout service.
package main

import (
	"github.com/apiary-relay/apiary/pkg/platform/boot"
	"github.com/apiary-relay/apiary/services/fanout"
)

func main() { boot.Main(fanout.Describe(&fanout.Config{}), nil) }
