package scenario

import (
	"bytes"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
)

// Limits on a scenario file.
const (
	maxFileBytes   = 64 << 10
	maxSteps       = 32
	maxSubscribers = 10_000
	maxChannels    = 64
	maxPublishers  = 64
	maxRate        = 1000
	// maxTopicRate, in events per second, keeps a resubscription's results under the relay's default
	// limit of 500.
	maxTopicRate = 5
)

// Scenario describes the load and faults of one run.
type Scenario struct {
	// Name is the file name without its extension.
	Name string `yaml:"-"`
	// About is a one-line description.
	About string `yaml:"about"`
	// Load describes the clients.
	Load Load `yaml:"load"`
	// KeepsDelivering fails the run if a delivery takes longer than half of the run. Without it, a relay could
	// pass by delivering only after the faults have ended.
	KeepsDelivering bool `yaml:"keeps-delivering"`
	// Steps lists up to 32 faults.
	Steps []Step `yaml:"steps"`
}

// Load describes the clients. Subscribers are spread evenly over the channels, and every fourth
// also subscribes to the global topic.
type Load struct {
	// Subscribers is the number of subscribing connections, each with its own key; 500 by default.
	Subscribers int `yaml:"subscribers"`
	// Publishers is the number of connections that publish; 4 by default.
	Publishers int `yaml:"publishers"`
	// Rate is the total events per second, at most 5 per topic; 36 by default. One in ten channel
	// events is ephemeral.
	Rate int `yaml:"rate"`
	// Public and Private are the numbers of public and private channels; 4 each by default.
	Public  int `yaml:"public"`
	Private int `yaml:"private"`
	// Churners is the number of subscribers per private channel that are repeatedly removed and added
	// back; 4 by default.
	Churners int `yaml:"churners"`
	// Churn is the interval between membership changes in one channel; 500 ms by default.
	Churn time.Duration `yaml:"churn"`
	// Resume makes subscribers use the SDK's resumable subscriptions. Half of the events are then
	// backdated, and none are ephemeral.
	Resume bool `yaml:"resume"`
}

// Topics returns the number of channels plus one for the global topic.
func (l *Load) Topics() int { return l.Public + l.Private + 1 }

// Defaults returns the default load.
func Defaults() Load {
	return Load{
		Subscribers: 500, Publishers: 4, Rate: 36, Public: 4, Private: 4, Churners: 4, Churn: 500 * time.Millisecond,
	}
}

// Check returns an error for each field that is out of range.
func (l *Load) Check() error {
	within := func(field string, n, lo, hi int) error {
		if n < lo || n > hi {
			return fmt.Errorf("load: %s must be %d to %d, not %d", field, lo, hi, n)
		}
		return nil
	}
	err := errors.Join(
		within("subscribers", l.Subscribers, 1, maxSubscribers),
		within("publishers", l.Publishers, 1, maxPublishers),
		within("public", l.Public, 1, maxChannels),
		within("private", l.Private, 0, maxChannels),
		within("churners", l.Churners, 0, maxSubscribers),
		within("rate", l.Rate, 1, min(maxRate, maxTopicRate*l.Topics())),
	)
	if l.Churn < time.Millisecond {
		err = errors.Join(err, fmt.Errorf("load: churn must be at least 1ms, not %s", l.Churn))
	}
	return err
}

// Parse decodes and validates a scenario file of up to 64 KiB. Unknown fields are errors.
func Parse(file string, content []byte) (*Scenario, error) {
	if len(content) > maxFileBytes {
		return nil, fmt.Errorf("read %s: more than %d bytes", file, maxFileBytes)
	}
	s := &Scenario{Name: strings.TrimSuffix(path.Base(file), path.Ext(file)), Load: Defaults()}
	decoder := yaml.NewDecoder(bytes.NewReader(content))
	decoder.KnownFields(true)
	err := decoder.Decode(s)
	if err == nil {
		err = s.Load.Check()
	}
	if err == nil && len(s.Steps) > maxSteps {
		err = fmt.Errorf("more than %d steps", maxSteps)
	}
	for i := range s.Steps {
		if err == nil {
			if err = s.Steps[i].check(); err != nil {
				err = fmt.Errorf("step %d: %w", i+1, err)
			}
		}
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", file, err)
	}
	return s, nil
}

// Choose returns the scenarios named in a comma-separated list, or all if the list is empty.
func Choose[S any](all []S, only string, nameOf func(S) string) ([]S, error) {
	if only == "" {
		return all, nil
	}
	var names []string
	for _, s := range all {
		names = append(names, nameOf(s))
	}
	var chosen []S
	for name := range strings.SplitSeq(only, ",") {
		i := slices.Index(names, name)
		if i < 0 {
			return nil, fmt.Errorf("unknown scenario %q; available: %s", name, strings.Join(names, ", "))
		}
		chosen = append(chosen, all[i])
	}
	return chosen, nil
}
