package config

import (
	"net"
	"strconv"
)

// Default HTTP ports.
const (
	PortGateway = 3000
	PortAdmin   = 9090
)

// Loopback returns the address of port on 127.0.0.1.
func Loopback(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }
