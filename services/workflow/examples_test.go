package workflow_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/apiary-relay/apiary/pkg/model/workflow"
)

func TestSchema_AgreesWithParser(t *testing.T) {
	schema, err := jsonschema.NewCompiler().Compile("workflow.schema.json")
	require.NoError(t, err)
	check := func(source string, want require.ErrorAssertionFunc) {
		t.Helper()
		var doc any
		require.NoError(t, yaml.Unmarshal([]byte(source), &doc))
		want(t, schema.Validate(doc), source)
		_, err := workflow.Parse(source)
		want(t, err, source)
	}

	examples, err := filepath.Glob("examples/*.yaml")
	require.NoError(t, err)
	require.NotEmpty(t, examples)
	for _, path := range examples {
		source, err := os.ReadFile(path)
		require.NoError(t, err)
		check(string(source), require.NoError)
	}
	for _, step := range []string{
		"{id: a-b, action: delay, duration: 1s}",
		"{id: a, action: delay, duration: soon}",
		"{id: a, action: delay, duration: 1s, retry: {}}",
		"{id: a, action: send_dm, text: hi}",
		"{id: a, action: send_message, text: hi, url: x}",
		"{id: a, action: send_message, text: hi, retry: {attempts: 21}}",
	} {
		check("name: x\ntrigger: {on: manual}\nsteps: ["+step+"]", require.Error)
	}
}
