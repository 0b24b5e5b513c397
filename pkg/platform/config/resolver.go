package config

import (
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"

	"github.com/alecthomas/kong"
	"go.yaml.in/yaml/v3"

	"github.com/apiary-relay/apiary/pkg/text/charset"
	"github.com/apiary-relay/apiary/pkg/text/yamldoc"
)

const (
	envPrefix = "APIARY_"
	// fileSuffix marks a variable that holds the path of a secret file.
	fileSuffix = "_FILE"
	// maxFileSize is the maximum size of a configuration or secret file, in bytes.
	maxFileSize = 1 << 20
)

// Values of Source.Kind.
const (
	FromDefault = "default"
	FromFile    = "file"
	FromEnv     = "env"
	FromFlag    = "flag"
)

// Source is the origin of a value. Name is the flag, variable or file that set it.
type Source struct{ Kind, Name string }

// resolver looks up flags that are absent from the command line, first in the environment and then
// in the file. It replaces kong's own lookup, which prefers the file and ignores unknown keys.
type resolver struct {
	environ  map[string]string
	readRaw  func(string) ([]byte, error)
	envs     map[*kong.Flag][]string // derived variable first
	flags    map[string]*kong.Flag   // by name; commands may share a name if the types match
	file     map[string]string       // by flag name
	fileName string
	sources  map[*kong.Flag]Source
	raw      map[*kong.Flag]string // the bytes of secret files
}

func newResolver(model *kong.Application, opts Options) (*resolver, error) {
	r := &resolver{
		environ: map[string]string{}, readRaw: opts.ReadFile,
		envs: map[*kong.Flag][]string{}, flags: map[string]*kong.Flag{}, file: map[string]string{},
		sources: map[*kong.Flag]Source{}, raw: map[*kong.Flag]string{},
	}
	for _, kv := range opts.Environ {
		if name, value, ok := strings.Cut(kv, "="); ok && value != "" {
			r.environ[name] = value
		}
	}
	var errs []error
	eachFlag(model.Node, func(f *kong.Flag) {
		flagOnly := len(f.Envs) == 1 && f.Envs[0] == "-"
		envs := slices.Compact(append([]string{EnvName(f.Name)}, f.Envs...))
		// Keep kong from reading the environment.
		f.Envs = nil
		f.Tag.Envs = nil
		if flagOnly {
			return
		}
		r.envs[f] = envs
		if other := r.flags[f.Name]; other != nil && other.Target.Type() != f.Target.Type() {
			errs = append(errs, fmt.Errorf("setting %s has two types", f.Name))
		}
		r.flags[f.Name] = f
	})
	return r, errors.Join(errs...)
}

// EnvName returns the environment variable for a flag: postgres.max-conns becomes
// APIARY_POSTGRES_MAX_CONNS.
func EnvName(flag string) string {
	return envPrefix + strings.ToUpper(strings.NewReplacer("-", "_", ".", "_").Replace(flag))
}

// Validate implements kong.Resolver.
func (*resolver) Validate(*kong.Application) error { return nil }

// Resolve implements kong.Resolver.
func (r *resolver) Resolve(_ *kong.Context, _ *kong.Path, f *kong.Flag) (any, error) {
	value, source, err := r.lookup(f)
	if err != nil || value == nil {
		return nil, err // kong treats a nil value as unset
	}
	r.sources[f] = source
	return value, nil
}

// lookup returns the value of f from the environment or the file, or nil if it is unset.
func (r *resolver) lookup(f *kong.Flag) (value any, from Source, err error) {
	for _, name := range r.envs[f] {
		value, set := r.environ[name]
		path, mounted := r.environ[name+fileSuffix]
		switch {
		case !isSecret(f) || !mounted:
		case set:
			return nil, from, fmt.Errorf("both %s and %s are set", name, name+fileSuffix)
		default:
			if r.raw[f], err = readSecret(r.readRaw, path, f.Tag.Get("secret") == "text"); err != nil {
				return nil, from, fmt.Errorf("%s: %w", name+fileSuffix, err)
			}
			return strings.TrimRight(r.raw[f], "\r\n"), Source{FromEnv, name + fileSuffix}, nil
		}
		if set {
			return value, Source{FromEnv, name}, nil
		}
	}
	if value, ok := r.file[f.Name]; ok {
		return value, Source{FromFile, r.fileName}, nil
	}
	return nil, from, nil
}

func isSecret(f *kong.Flag) bool {
	return f.Target.Type() == reflect.TypeFor[Secret]() || f.Tag.Has("secret")
}

// recordFiles gives each Secret that came from a file its bytes, and the path if it can be read again.
func (r *resolver) recordFiles() {
	for f, source := range r.sources {
		secret, ok := f.Target.Addr().Interface().(*Secret)
		if !ok || source.Kind != FromEnv || slices.Contains(r.envs[f], source.Name) {
			continue
		}
		secret.raw = r.raw[f]
		path := r.environ[source.Name]
		if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() {
			secret.file = path
		}
	}
}

// readSecret refuses a byte order mark unless the secret is text. Keeping the mark would make the secret differ
// from what its file shows, and removing it would change a secret that is in use.
func readSecret(readRaw func(string) ([]byte, error), path string, isText bool) (string, error) {
	if err := CheckSecretPath(path); err != nil {
		return "", err
	}
	b, err := read(readRaw, path)
	if !isText && charset.Mark(b) != "" {
		return "", fmt.Errorf("%s starts with a byte order mark (BOM); save it as UTF-8 without one, "+
			"unless stored data depends on the secret: then see the upgrade notes", path)
	}
	return string(b), err
}

func read(readRaw func(string) ([]byte, error), path string) ([]byte, error) {
	b, err := readRaw(path)
	if err != nil {
		return nil, err
	}
	if len(b) > maxFileSize {
		return nil, fmt.Errorf("read %s: larger than %d bytes", path, maxFileSize)
	}
	return b, nil
}

// readFile loads the file named by --config or APIARY_CONFIG. It scans args itself because kong
// needs the contents while parsing.
func (r *resolver) readFile(args []string) error {
	r.fileName = r.environ[EnvName(fileFlag)]
	for i, arg := range args {
		if arg == "--" {
			break
		}
		if value, ok := strings.CutPrefix(arg, "--"+fileFlag+"="); ok {
			r.fileName = value
		} else if arg == "--"+fileFlag && i+1 < len(args) {
			r.fileName = args[i+1]
		}
	}
	if r.fileName == "" {
		return nil
	}
	b, err := read(r.readRaw, r.fileName)
	if err != nil {
		return fmt.Errorf("read configuration file: %w", err)
	}
	if err := r.parseFile(b); err != nil {
		return fmt.Errorf("read configuration file %s: %w", r.fileName, err)
	}
	return nil
}

func (r *resolver) parseFile(data []byte) error {
	text, err := charset.Decode(data, "")
	if err != nil {
		return err
	}
	root, err := yamldoc.Parse(text, maxFileSize)
	if root == nil {
		return err
	}
	if err := errors.Join(r.flatten("", root)...); err != nil {
		return fmt.Errorf("%w%s", err, yamldoc.SpaceHint(text))
	}
	return nil
}

// flatten records the values of a mapping under their flag names and returns all errors.
func (r *resolver) flatten(prefix string, n *yaml.Node) (errs []error) {
	if n.Kind != yaml.MappingNode {
		return []error{fmt.Errorf("line %d: expected a mapping", n.Line)}
	}
	for i := 0; i+1 < len(n.Content); i += 2 {
		key := n.Content[i]
		value := n.Content[i+1]
		if value.Kind == yaml.AliasNode {
			value = value.Alias
		}
		name := prefix + key.Value
		flag := r.flags[name]
		_, seen := r.file[name]
		switch {
		case flag == nil && value.Kind == yaml.MappingNode && r.isPrefix(name+"."):
			errs = append(errs, r.flatten(name+".", value)...)
			continue
		case flag == nil && value.Tag == "!!null" && r.isPrefix(name+"."): // a section without settings
			continue
		case flag == nil || name == fileFlag:
			errs = append(errs, fmt.Errorf("line %d: unknown key %s", key.Line, name))
			continue
		case seen:
			errs = append(errs, fmt.Errorf("line %d: duplicate key %s", key.Line, name))
			continue
		case value.Tag == "!!null":
			continue
		}
		text, err := flagSyntax(flag, value)
		if err != nil {
			errs = append(errs, fmt.Errorf("line %d: %s: %w", value.Line, name, err))
			continue
		}
		r.file[name] = text
	}
	return errs
}

func (r *resolver) isPrefix(prefix string) bool {
	for name := range r.flags {
		if strings.HasPrefix(name, prefix) {
			return true
		}
	}
	return false
}

// flagSyntax converts a YAML value to command-line syntax.
func flagSyntax(f *kong.Flag, n *yaml.Node) (string, error) {
	switch {
	case n.Kind == yaml.ScalarNode:
		return n.Value, nil
	case n.Kind == yaml.SequenceNode && f.IsSlice():
		items := make([]string, 0, len(n.Content))
		for _, c := range n.Content {
			if c.Kind != yaml.ScalarNode {
				return "", errors.New("expected a list of scalars")
			}
			items = append(items, c.Value)
		}
		return kong.JoinEscaped(items, f.Tag.Sep), nil
	default:
		return "", errors.New("expected a scalar")
	}
}
