package config

import (
	"errors"
	"os"
	"regexp"
)

// secretShape matches keys and tokens, and few names of files.
var secretShape = regexp.MustCompile(`(?i)nsec1[a-z0-9]{20}|^\W*[\w+-]{40,}\W*$`)

// CheckSecretPath fails if the name of a file with a secret looks like the secret itself, and there is no such file.
// Errors would otherwise print the secret as the file's name.
func CheckSecretPath(path string) error {
	if _, err := os.Stat(path); err != nil && secretShape.MatchString(path) {
		return errors.New("the value looks like a secret; save it in a file, and give the name of that file")
	}
	return nil
}
