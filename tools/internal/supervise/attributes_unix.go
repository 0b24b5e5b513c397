//go:build unix && !linux

package supervise

import "syscall"

// attributes gives a child its own process group. Without Pdeathsig, children outlive a killed
// supervisor.
func attributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true}
}
