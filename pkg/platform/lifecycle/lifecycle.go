// Package lifecycle starts and stops the components of a process in a fixed order, and runs its
// periodic jobs (see [RunJobs]).
//
// Each component is a Service. A Group is itself a Service, so groups can be nested:
//
//	          Run called          every ready()            ctx done, or a member fails
//	[new] ───────────────▶ [starting] ─────────▶ [running] ──────────────────────────▶ [draining]
//	                           │ ctx done, or a member fails                                │
//	                           └──────────────────────────────▶ [stopping] ◀────────────────┘
//	                                                                │ every Run returned
//	                                                                ▼
//	                                                             [done]
//
// Members start one at a time, in the order in which they were added. They drain and stop in
// reverse order. The parent context never cancels a member directly, because that could close a
// connection pool while other members still use it.
//
// A Group's state belongs to its Run goroutine. The exception is draining, which a parent group may
// start concurrently and which is guarded by a sync.Once.
package lifecycle

import "context"

// Service is a long-running component of a process.
type Service interface {
	// Run blocks until ctx is done or the service fails, and waits for all of its goroutines. It calls
	// ready once it can accept work; additional calls are ignored. It returns nil after a clean
	// shutdown. Returning before shutdown is a failure, even with a nil error.
	Run(ctx context.Context, ready func()) error
}

// Drainer is implemented by services that support graceful shutdown.
type Drainer interface {
	// Drain stops accepting work and waits for in-flight work until ctx is done. It is called at most
	// once, before Run's context is canceled.
	Drain(ctx context.Context) error
}

// Func adapts a function to the Service interface.
type Func func(ctx context.Context, ready func()) error

// Run calls f.
func (f Func) Run(ctx context.Context, ready func()) error { return f(ctx, ready) }

// Task returns a Service that runs a one-time startup step, such as a migration. Later members
// start only after it succeeds.
func Task(do func(ctx context.Context) error) Service {
	return Func(func(ctx context.Context, ready func()) error {
		if err := do(ctx); err != nil {
			return err
		}
		ready()
		<-ctx.Done()
		return nil
	})
}

// Background returns a Service that is ready at once. run must block until ctx is done.
func Background(run func(ctx context.Context)) Service {
	return Func(func(ctx context.Context, ready func()) error {
		ready()
		run(ctx)
		return nil
	})
}

// OnStop returns a Service that calls fn at shutdown. Add it before the members that use the
// resource that fn closes. fn must return promptly.
func OnStop(fn func() error) Service {
	return Func(func(ctx context.Context, ready func()) error {
		ready()
		<-ctx.Done()
		return fn()
	})
}
