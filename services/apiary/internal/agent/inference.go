package agent

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// The rules below use the path of a value in a request, such as "/tools/*/type". Its names are in lowercase
// and have no underscores, because Google accepts two spellings of each.
var (
	// remoteField matches the fields that give the provider a server, or stored data that can name tools.
	remoteField = regexp.MustCompile(
		`^/(mcpservers|container|websearchoptions|plugins|prompt|conversation|previousresponseid|cachedcontent)$`)
	// ownTool matches the types of the tools that the program runs itself. Any other could run at the provider.
	ownTool = regexp.MustCompile(
		`^(function|custom|namespace|local_shell|apply_patch|tool_search\w*|(bash|text_editor|memory|computer)_\d+)$`)
	// searchModel matches models that search the web without being given a tool.
	searchModel = regexp.MustCompile(`search|:online`)
	// opaqueField matches the schemas, arguments and results of the program's own tools, in which any name can occur.
	opaqueField = regexp.MustCompile(`^/(` +
		`(.*/)?tools/\*/(function/|functiondeclarations/\*/)?` +
		`(inputschema|inputexamples|outputschema|parameters\w*|response\w*)|` +
		`messages/\*/content/\*/input|contents/\*/parts/\*/(functioncall/args|functionresponse/response)|` +
		`(text/format|outputconfig/format|outputformat|responseformat/jsonschema)/schema|generationconfig/response\w*schema` +
		`)$`)
	// referenceFields name something for the provider to fetch, unless the value is a data URL.
	referenceFields = []string{"url", "imageurl", "fileurl", "fileuri", "fileid", "uri"}
)

// maxRequestDepth is far more than the providers' own fields need.
const maxRequestDepth = 32

// checkInference returns an error if a request could make the provider connect to another host, or use what
// others have stored with the same key.
func checkInference(p provider, body []byte) error {
	decoder := json.NewDecoder(bytes.NewReader(body))
	decoder.UseNumber()
	return walkJSON(decoder, "", func(path string, value json.Token) error {
		text, isText := value.(string)
		parent := path[:max(strings.LastIndexByte(path, '/'), 0)]
		name := strings.TrimPrefix(path, parent+"/")
		// Google also accepts a single value in place of a list.
		isTool := strings.HasSuffix(parent, "/tools/*") || parent == "/tools" && name != "*"
		switch {
		case value == nil:
		case remoteField.MatchString(path), isTool && p == google && name != "functiondeclarations",
			isText && slices.Contains(referenceFields, name) && !strings.HasPrefix(text, "data:"):
			return fmt.Errorf("the field %q", name)
		case isTool && name == "type" && !ownTool.MatchString(text):
			return fmt.Errorf("the tool %.50q", text)
		case path == "/model" && searchModel.MatchString(text):
			return fmt.Errorf("the model %.50q", text)
		}
		return nil
	})
}

var fieldName = regexp.MustCompile(`^[\w$.:-]{1,100}$`)

// walkJSON visits the first token of each value, outside opaque fields. It sees every one of repeated
// names, so it does not matter which of them the provider reads.
func walkJSON(decoder *json.Decoder, path string, visit func(path string, value json.Token) error) error {
	if opaqueField.MatchString(path) {
		return decoder.Decode(new(json.RawMessage))
	}
	if strings.Count(path, "/") > maxRequestDepth {
		return errors.New("a deeply nested field")
	}
	token, err := decoder.Token()
	if err == nil {
		err = visit(path, token)
	}
	if _, isComposite := token.(json.Delim); err != nil || !isComposite {
		return err
	}
	for decoder.More() {
		name := "*"
		if token == json.Delim('{') {
			key, _ := decoder.Token() // a failure leaves no name
			if name, _ = key.(string); !fieldName.MatchString(name) {
				return errors.New("a field with an unusual name")
			}
		}
		if err := walkJSON(decoder, path+"/"+strings.ToLower(strings.ReplaceAll(name, "_", "")), visit); err != nil {
			return err
		}
	}
	_, err = decoder.Token()
	return err
}

// requireUsage returns a request whose response will report its tokens.
func requireUsage(path string, body []byte) ([]byte, error) {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(body, &fields); err != nil || fields == nil {
		return nil, errors.New("the request must be a JSON object")
	}
	if background := string(fields["background"]); background != "" && background != "false" && background != "null" {
		return nil, errors.New("the tokens of a background response cannot be counted")
	}
	if path != "/chat/completions" || string(fields["stream"]) != "true" {
		return body, nil
	}
	fields["stream_options"] = json.RawMessage(`{"include_usage":true}`)
	return json.Marshal(fields)
}
