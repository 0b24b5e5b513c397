package supervise

import "syscall"

// attributes gives a child its own process group and makes the kernel kill it when the forking
// thread exits.
func attributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
