package spool

import "io"

// Chunks returns a reader for the data of the messages that next returns, such as those of a gRPC
// stream. It ends with next's error.
func Chunks[M interface{ GetData() []byte }](next func() (M, error)) io.Reader {
	return &chunks{next: func() ([]byte, error) {
		m, err := next()
		return m.GetData(), err
	}}
}

type chunks struct {
	next func() ([]byte, error)
	rest []byte
}

func (c *chunks) Read(p []byte) (n int, err error) {
	for len(c.rest) == 0 {
		if c.rest, err = c.next(); err != nil {
			return 0, err
		}
	}
	n = copy(p, c.rest)
	c.rest = c.rest[n:]
	return n, nil
}
