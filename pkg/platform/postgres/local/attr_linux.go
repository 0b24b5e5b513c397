package local

import "syscall"

// serverAttr gives the server its own process group and triggers a fast shutdown when the parent
// process dies.
func serverAttr(c *syscall.Credential) *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Credential: c, Setpgid: true, Pdeathsig: syscall.SIGINT}
}
