package main

import (
	"encoding/json"

	"github.com/apiary-relay/apiary/pkg/model/workflow"
)

// generateLanguage returns a TypeScript module with the lists that the workflow editor shows.
func generateLanguage() string {
	data, _ := json.MarshalIndent(workflow.Describe(), "", "  ") // strings always marshal
	return "// Generated from pkg/model/workflow by \"make gen-api\". Do not edit.\n\n" +
		"export const language = " + string(data) + ";\n"
}
