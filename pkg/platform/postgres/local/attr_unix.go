//go:build unix && !linux

package local

import "syscall"

// serverAttr gives the server its own process group. Without Linux's parent-death signal, an
// orphaned server runs until the next Start stops it.
func serverAttr(c *syscall.Credential) *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Credential: c, Setpgid: true}
}
