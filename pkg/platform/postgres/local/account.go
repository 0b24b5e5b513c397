package local

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"
)

// fallbackID is the conventional unprivileged UID and GID. It is used on systems without a user
// database, such as minimal containers.
const fallbackID = 65534

// account is the OS user that runs Postgres.
type account struct {
	name     string
	uid, gid uint32
	// dropRoot is set if this process runs as root and must switch to the account.
	dropRoot bool
}

// chooseAccount returns the current user unless that is root. For root, it returns the owner of the
// existing data, or else the first available unprivileged system user.
func chooseAccount(pgdata string) (account, error) {
	euid := os.Geteuid()
	egid := os.Getegid()
	owner, haveData, err := ownerOf(pgdata)
	if err != nil {
		return account{}, err
	}
	if euid != 0 {
		if haveData && owner.uid != uint32(euid) {
			return account{}, fmt.Errorf("%s belongs to %s: run as that user or choose another data directory",
				pgdata, owner.name)
		}
		return account{name: userName(uint32(euid)), uid: uint32(euid), gid: uint32(egid)}, nil
	}
	if haveData {
		if owner.uid == 0 {
			return account{}, fmt.Errorf("%s belongs to root, but Postgres cannot run as root; chown it to a regular user",
				pgdata)
		}
		return owner, nil
	}
	for _, name := range []string{"postgres", "nobody"} {
		u, err := user.Lookup(name)
		if err != nil {
			continue
		}
		uid, err := strconv.ParseUint(u.Uid, 10, 32)
		if err != nil {
			continue
		}
		gid, err := strconv.ParseUint(u.Gid, 10, 32)
		if err != nil || uid == 0 {
			continue
		}
		return account{name: name, uid: uint32(uid), gid: uint32(gid), dropRoot: true}, nil
	}
	return account{name: userName(fallbackID), uid: fallbackID, gid: fallbackID, dropRoot: true}, nil
}

func ownerOf(path string) (owner account, exists bool, err error) {
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return account{}, false, nil
	}
	if err != nil {
		return account{}, false, fmt.Errorf("stat data directory: %w", err)
	}
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return account{}, false, fmt.Errorf("stat data directory %s: file owner is unavailable on this system", path)
	}
	return account{name: userName(stat.Uid), uid: stat.Uid, gid: stat.Gid, dropRoot: true}, true, nil
}

func userName(uid uint32) string {
	id := strconv.FormatUint(uint64(uid), 10)
	if u, err := user.LookupId(id); err == nil {
		return "user " + u.Username
	}
	return "user id " + id
}

// chown makes the account the owner of path.
func (a account) chown(path string) error {
	if !a.dropRoot {
		return nil
	}
	if err := os.Chown(path, int(a.uid), int(a.gid)); err != nil {
		return fmt.Errorf("chown %s to %s: %w", path, a.name, err)
	}
	return nil
}

// credential returns the credentials for a child process, without root's supplementary groups.
func (a account) credential() *syscall.Credential {
	if !a.dropRoot {
		return nil
	}
	return &syscall.Credential{Uid: a.uid, Gid: a.gid, Groups: []uint32{a.gid}}
}

// checkTraversable returns an error if the account cannot enter path or one of its ancestors.
// Postgres would report only that it cannot open a file.
func (a account) checkTraversable(path string) error {
	if !a.dropRoot {
		return nil
	}
	resolved, err := filepath.EvalSymlinks(path)
	if err != nil {
		return fmt.Errorf("stat data directory: %w", err)
	}
	for dir := resolved; ; dir = filepath.Dir(dir) {
		info, err := os.Stat(dir)
		if err != nil {
			return fmt.Errorf("stat data directory: %w", err)
		}
		if !a.canTraverse(info) {
			return fmt.Errorf("postgres must run as %s instead of root, but that user may not enter %s; "+
				"choose another data directory or run: chmod o+x %s", a.name, dir, dir)
		}
		if dir == filepath.Dir(dir) {
			return nil
		}
	}
}

func (a account) canTraverse(info fs.FileInfo) bool {
	mode := info.Mode().Perm()
	stat, ok := info.Sys().(*syscall.Stat_t)
	switch {
	case ok && stat.Uid == a.uid:
		return mode&0o100 != 0
	case ok && stat.Gid == a.gid:
		return mode&0o010 != 0
	default:
		return mode&0o001 != 0
	}
}
