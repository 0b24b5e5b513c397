package later

import (
	"context"
	"fmt"
	"time"
)

// DueWithin reports whether Release will have work within d.
func (s *Store) DueWithin(ctx context.Context, d time.Duration) (bool, error) {
	due, err := sqlDue(s.Signer.Now().Add(d).Unix(), 1).All(ctx, s.Signer.DB.Pool)
	if err != nil {
		return false, fmt.Errorf("find scheduled messages: %w", err)
	}
	return len(due) > 0, nil
}
