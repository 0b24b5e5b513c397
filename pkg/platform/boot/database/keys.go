package database

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/apiary-relay/apiary/pkg/platform/boot"
	"github.com/apiary-relay/apiary/pkg/platform/fault"
	"github.com/apiary-relay/apiary/pkg/platform/keystate"
	"github.com/apiary-relay/apiary/pkg/platform/postgres"
)

const (
	// keyInterval is how soon a running replica notices that another one has retired its key.
	keyInterval = 10 * time.Second
	// keyTimeout limits one call of a service's register function.
	keyTimeout = 20 * time.Second
)

var errUnconfirmed = fault.New(fault.Overloaded, "the database has not confirmed the relay's keys")

// RequireKeys makes the service depend on register, which compares the service's keys with the
// database through package keystate. The pool hands out no connection until register has succeeded
// once, and then calls it every ten seconds. The service stops as soon as register returns
// keystate.ErrNotCurrent.
//
// Call RequireKeys at most once, in Descriptor.New. register must be safe for concurrent use.
func RequireKeys(env *boot.Env, register func(context.Context, *pgx.Conn) error) {
	if pool, ok := env.DB.(*checkedPool); ok {
		pool.register = register
	}
}

// KeysCurrent returns a function that fails until the service's keys have been found current. A
// service calls it before it signs anything without using the pool.
func KeysCurrent(env *boot.Env) func() error {
	pool, ok := env.DB.(*checkedPool)
	return func() error {
		if ok && !pool.registered.Load() {
			return errUnconfirmed
		}
		return nil
	}
}

func (p *checkedPool) hasKeys() bool { return p.register != nil || p.credentials != nil }

// admit is the pool's postgres.PoolOptions.Admit.
func (p *checkedPool) admit(ctx context.Context, conn *pgx.Conn) error {
	if !p.hasKeys() || p.registered.Load() {
		return nil
	}
	// A caller with little time left, such as the first attempt at startup, must not cut the check
	// short.
	return p.registerKeys(context.WithoutCancel(ctx), conn)
}

// registerKeys accepts a database whose migrations have not run yet, and checks it again on its
// next use.
func (p *checkedPool) registerKeys(ctx context.Context, conn *pgx.Conn) error {
	ctx, cancel := context.WithTimeout(ctx, keyTimeout)
	defer cancel()
	err := p.readServiceKeys(ctx, conn)
	if err == nil && p.register != nil {
		err = p.register(ctx, conn)
	}
	switch {
	case err == nil:
		p.registered.Store(true)
	case errors.Is(err, keystate.ErrNotCurrent):
		p.fail(err) // a running replica still finishes its requests, so that a rotation fails none
	case postgres.IsUndefinedTable(err):
		return nil
	}
	return err
}

// readServiceKeys stops trusting the service keys that the database has retired. Until the replica's
// keys have been confirmed once, it also fails if the settings have such a key.
func (p *checkedPool) readServiceKeys(ctx context.Context, conn *pgx.Conn) error {
	if p.credentials == nil {
		return nil
	}
	retired, err := keystate.RetiredServiceKeys(ctx, conn)
	if err != nil {
		return err
	}
	p.credentials.Retire(retired)
	if err := p.credentials.CheckCurrent(); err != nil && !p.registered.Load() {
		return fmt.Errorf("%w: %w", keystate.ErrNotCurrent, err)
	}
	return nil
}

// recheckKeys ignores an outage, which Ping reports.
func (p *checkedPool) recheckKeys(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, keyTimeout)
	defer cancel()
	if conn, err := p.Acquire(ctx); err == nil {
		defer conn.Release()
		_ = p.registerKeys(ctx, conn.Conn())
	}
}
