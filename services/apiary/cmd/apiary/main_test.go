package main

import (
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
)

// TestMain lets scripts and tests run the test binary as "apiary".
func TestMain(m *testing.M) {
	testscript.Main(m, map[string]func(){"apiary": main})
}

func TestScripts(t *testing.T) {
	testscript.Run(t, testscript.Params{
		Dir: "testdata/script",
		Setup: func(env *testscript.Env) error {
			env.Setenv("HOME", env.WorkDir)
			env.Setenv("DATABASE_URL", "")
			return nil
		},
	})
}
