package download

import (
	"archive/tar"
	"archive/zip"
	"bufio"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/ulikunitz/xz"
)

// dirMode lets other users run the programs, because root runs Postgres as another user.
const dirMode os.FileMode = 0o755

// unpack extracts the archive into a staging directory, and then replaces dir with that directory.
func unpack(name string, data []byte, dir string) (err error) {
	stream, err := decompress(name, data)
	if err != nil {
		return err
	}
	staging, err := os.MkdirTemp(filepath.Dir(dir), "partial-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(staging)) }()
	if err := extract(tar.NewReader(stream), staging); err != nil {
		return err
	}
	if err := os.Chmod(staging, dirMode); err != nil { //nolint:gosec // see dirMode
		return err
	}
	if err := writeManifest(staging); err != nil {
		return err
	}
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	return os.Rename(staging, dir)
}

// decompress returns the tar stream of an archive. See Archive.Path for the formats.
func decompress(name string, data []byte) (io.Reader, error) {
	if !strings.HasSuffix(name, ".jar") {
		return gzip.NewReader(bytes.NewReader(data))
	}
	jar, err := zip.NewReader(bytes.NewReader(data), int64(len(data)))
	if err != nil {
		return nil, err
	}
	for _, file := range jar.File {
		if !strings.HasSuffix(file.Name, ".txz") {
			continue
		}
		compressed, err := file.Open()
		if err != nil {
			return nil, err
		}
		return xz.NewReader(bufio.NewReader(compressed))
	}
	return nil, errors.New("the archive contains no .txz file")
}

func extract(archive *tar.Reader, dir string) (err error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, root.Close()) }()
	for {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if err := extractEntry(root, header, archive); err != nil {
			return err
		}
	}
}

func extractEntry(root *os.Root, header *tar.Header, content io.Reader) error {
	name := filepath.Clean(header.Name)
	if err := root.MkdirAll(filepath.Dir(name), dirMode); err != nil {
		return err
	}
	switch header.Typeflag {
	case tar.TypeDir:
		return root.MkdirAll(name, dirMode)
	case tar.TypeSymlink:
		return root.Symlink(header.Linkname, name)
	case tar.TypeLink:
		return root.Link(header.Linkname, name)
	case tar.TypeReg:
		file, err := root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, header.FileInfo().Mode().Perm())
		if err != nil {
			return err
		}
		_, err = io.Copy(file, content)
		return errors.Join(err, file.Close())
	default:
		return fmt.Errorf("%s has the unsupported type %q", name, header.Typeflag)
	}
}
