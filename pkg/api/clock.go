package api

import (
	"errors"
	"time"
)

// ConfirmClock makes the database's clock the time by which the relay deletes old data. Call it after the
// relay was off for long. It fails with status 400 if that clock does not show the given date in any time
// zone.
var ConfirmClock = operate[ClockConfirmation, Empty]("POST /operator/clock/confirm")

// ClockConfirmation is the operator's statement of the date.
type ClockConfirmation struct {
	// Date is today's date, such as 2027-01-31.
	Date string `json:"date"`
}

// Validate checks the form of the date.
func (c *ClockConfirmation) Validate() error {
	if _, err := time.Parse(time.DateOnly, c.Date); err != nil {
		return errors.New("date must be today's date, in the form YYYY-MM-DD")
	}
	return nil
}
