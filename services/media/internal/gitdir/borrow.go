package gitdir

import (
	"context"
	"crypto/sha1" //nolint:gosec // only for the size of a pack's trailer
	"io/fs"
	"os"
	"strconv"
	"strings"
)

// Borrows reports whether a push uses a commit that only hidden reaches and tips do not, without having sent it. The
// push can do that through the history of its new values, or as the base of a delta. Either way, the pusher could then
// fetch a commit of which they knew only the ID. Call Borrows after ReceivePack has accepted pack.
//
// Trees and files need no check, because only their commit reveals their IDs.
func (d *Dir) Borrows(ctx context.Context, pack *TempFile, values, hidden, tips []string) (bool, error) {
	if len(hidden) == 0 || len(values) == 0 {
		return false, nil
	}
	list := []string{"rev-list", "--ignore-missing", "--stdin"}
	secret := map[string]bool{}
	collect := &lineWriter{visit: func(id string) { secret[id] = true }}
	_, err := d.run(ctx, command{args: list, input: revisions(hidden, tips), stdout: collect})
	if err != nil || len(secret) == 0 {
		return false, err
	}
	borrows := false
	sent := map[string]bool{}
	err = d.eachReceived(ctx, func(id string, offset int64) {
		switch {
		case !secret[id]:
		case offset < pack.Size()-sha1.Size:
			sent[id] = true
		default: // git appends the bases that a thin pack lacks
			borrows = true
		}
	})
	if err != nil {
		return false, err
	}
	check := &lineWriter{visit: func(id string) { borrows = borrows || secret[id] && !sent[id] }}
	_, err = d.run(ctx, command{args: list, input: revisions(values, tips), stdout: check})
	return borrows, err
}

// eachReceived calls visit for each object in the pack that ReceivePack has added, if it has added one.
func (d *Dir) eachReceived(ctx context.Context, visit func(id string, offset int64)) error {
	names, err := fs.Glob(os.DirFS(d.packPath("")), "pack-*.idx")
	if err != nil || len(names) == 0 {
		return err
	}
	file, err := os.Open(d.packPath(names[0]))
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	entries := &lineWriter{visit: func(line string) { // "OFFSET ID (CRC)"
		if fields := strings.Fields(line); len(fields) >= 2 {
			offset, _ := strconv.ParseInt(fields[0], 10, 64)
			visit(fields[1], offset)
		}
	}}
	index := &TempFile{file: file, size: info.Size()}
	_, err = d.run(ctx, command{args: []string{"show-index"}, pack: index, stdout: entries})
	return err
}
