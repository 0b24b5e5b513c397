package workflow

import (
	"errors"
	"time"

	"github.com/apiary-relay/apiary/pkg/platform/config"
	"github.com/apiary-relay/apiary/services/workflow/internal/mailer"
)

// Config holds the workflow.* settings. See package config for the struct tags.
type Config struct {
	MaxConcurrentRuns int           `help:"Maximum number of runs that execute concurrently per community, across all replicas. One person may use a quarter of them. Additional runs wait. Runs in a delay or approval do not count." default:"100" max:"5000" advanced:""`
	RunRetention      time.Duration `help:"How long to keep finished runs and unused workflow versions." default:"720h" advanced:""`
	WebhookAllow      []string      `help:"Internal host names, IP addresses and CIDR prefixes that call_webhook steps in every community may reach. Public addresses are always allowed." placeholder:"HOST"`
	SMTPURL           config.Secret `name:"smtp-url" help:"SMTP server for email notifications, as SCHEME://[USER:PASSWORD@]HOST[:PORT][?helo=NAME]. The scheme is smtp (STARTTLS), smtps (TLS) or smtp+plain. The name in EHLO defaults to the sender's domain. Without it, no email is sent." placeholder:"URL"`
	SMTPFrom          string        `name:"smtp-from" help:"Sender of email notifications, such as 'Apiary <apiary@example.com>'. Required with an SMTP server." placeholder:"ADDRESS"`
	PushAllow         []string      `help:"Internal host names, IP addresses and CIDR prefixes of Web Push services that any user may register. Public addresses are always allowed." placeholder:"HOST"`
}

// Validate reports all invalid settings.
func (c *Config) Validate() error {
	_, err := c.mailer()
	return errors.Join(err, config.CheckRanges(c))
}

// mailer returns nil if email is not configured.
func (c *Config) mailer() (m *mailer.Mailer, err error) {
	if c.SMTPURL.IsSet() {
		m, err = mailer.New(c.SMTPURL.Reveal(), c.SMTPFrom)
	}
	return m, err
}
