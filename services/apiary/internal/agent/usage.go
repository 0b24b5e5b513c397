package agent

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
)

const (
	// maxInferenceBytes limits a request to a model, a response that is not streamed, and one event of a stream.
	maxInferenceBytes = 32 << 20
	// bytesPerToken estimates the tokens of a call whose response does not report them.
	bytesPerToken = 4
	// cacheDiscount is the number of tokens from the provider's cache that count as one, as they do in its prices.
	cacheDiscount = 10
)

// tokens counts the use of a model.
type tokens struct{ input, output int64 }

// usageReport has the fields in which the three providers report tokens. A response uses one provider's.
type usageReport struct {
	// Anthropic leaves cached tokens out of Input. OpenAI includes them.
	Input      int64 `json:"input_tokens"`
	CacheWrite int64 `json:"cache_creation_input_tokens"`
	CacheRead  int64 `json:"cache_read_input_tokens"`
	Output     int64 `json:"output_tokens"`
	Prompt     int64 `json:"prompt_tokens"`
	Completion int64 `json:"completion_tokens"`

	InputDetails  usageDetails `json:"input_tokens_details"`
	PromptDetails usageDetails `json:"prompt_tokens_details"`

	GooglePrompt     int64 `json:"promptTokenCount"`
	GoogleCached     int64 `json:"cachedContentTokenCount"`
	GoogleToolPrompt int64 `json:"toolUsePromptTokenCount"`
	GoogleCandidates int64 `json:"candidatesTokenCount"`
	GoogleThoughts   int64 `json:"thoughtsTokenCount"`
}

type usageDetails struct {
	Cached int64 `json:"cached_tokens"`
}

func (u usageReport) tokens() tokens {
	included := u.InputDetails.Cached + u.PromptDetails.Cached + u.GoogleCached
	uncached := u.Input + u.CacheWrite + u.Prompt + u.GooglePrompt + u.GoogleToolPrompt - included
	return tokens{
		input:  uncached + max(included, u.CacheRead)/cacheDiscount, // a gateway can report them in both ways
		output: u.Output + u.Completion + u.GoogleCandidates + u.GoogleThoughts,
	}
}

// modelEvent is a response, or an event of a stream. Its counts are totals for the call so far.
type modelEvent struct {
	Usage         usageReport `json:"usage"`
	UsageMetadata usageReport `json:"usageMetadata"`
	Message       *modelEvent `json:"message"`
	Response      *modelEvent `json:"response"`
}

// modelCall charges one request to a turn. It is not safe for concurrent use.
type modelCall struct {
	work                        *work
	requestBytes, responseBytes int64
	charged                     tokens
	// isSettled is true if the provider has refused the request, or has completed a response that reports tokens.
	isSettled bool
}

// raise charges what exceeds the earlier totals.
func (c *modelCall) raise(total tokens) {
	added := tokens{max(total.input-c.charged.input, 0), max(total.output-c.charged.output, 0)}
	c.charged = tokens{c.charged.input + added.input, c.charged.output + added.output}
	c.work.charge(added)
}

// observe reads an event, or the list of events that Google sends without SSE.
func (c *modelCall) observe(data []byte) {
	c.responseBytes += int64(len(data))
	if !bytes.Contains(data, []byte(`"usage`)) {
		return
	}
	events := make([]modelEvent, 1)
	if bytes.HasPrefix(bytes.TrimSpace(data), []byte("[")) {
		_ = json.Unmarshal(data, &events) // the decoder skips fields of another shape
	} else {
		_ = json.Unmarshal(data, &events[0])
	}
	for i := range events {
		for _, event := range []*modelEvent{&events[i], events[i].Message, events[i].Response} {
			if event != nil {
				c.raise(event.Usage.tokens())
				c.raise(event.UsageMetadata.tokens())
			}
		}
	}
}

// meter charges the tokens that a response reports, before the program can read that part.
func (c *modelCall) meter(response *http.Response) error {
	if response.StatusCode != http.StatusOK {
		c.isSettled = true
		return nil
	}
	if strings.HasPrefix(response.Header.Get("Content-Type"), "text/event-stream") {
		lines := bufio.NewScanner(response.Body)
		lines.Buffer(nil, maxInferenceBytes)
		response.Body = &meteredStream{call: c, lines: lines, body: response.Body}
		response.Header.Del("Content-Length")
		return nil
	}
	defer response.Body.Close()
	data, err := io.ReadAll(http.MaxBytesReader(nil, response.Body, maxInferenceBytes))
	c.observe(data)
	c.isSettled = err == nil && c.charged != tokens{}
	response.Body = io.NopCloser(bytes.NewReader(data))
	return err
}

// settle charges an estimate for what the provider has not reported, for example because the turn ended first.
func (c *modelCall) settle() {
	if c.isSettled {
		return
	}
	estimate := tokens{output: c.responseBytes / bytesPerToken}
	if c.charged.input == 0 {
		estimate.input = c.requestBytes / bytesPerToken
	}
	c.raise(estimate)
}

// meteredStream passes on server-sent events.
type meteredStream struct {
	call    *modelCall
	lines   *bufio.Scanner
	body    io.Closer
	pending bytes.Buffer
}

func (s *meteredStream) Read(data []byte) (int, error) {
	if s.pending.Len() > 0 {
		return s.pending.Read(data)
	}
	if !s.lines.Scan() {
		if err := s.lines.Err(); err != nil {
			return 0, err
		}
		s.call.isSettled = s.call.charged != tokens{}
		return 0, io.EOF
	}
	if event, ok := bytes.CutPrefix(s.lines.Bytes(), []byte("data:")); ok {
		s.call.observe(event)
	}
	s.pending.Write(s.lines.Bytes())
	s.pending.WriteByte('\n')
	return s.pending.Read(data)
}

// Close reads the rest, so that a program cannot avoid the count by hanging up before the last event.
func (s *meteredStream) Close() error {
	_, err := io.Copy(io.Discard, s)
	return errors.Join(err, s.body.Close())
}
