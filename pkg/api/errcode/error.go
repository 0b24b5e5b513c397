package errcode

import (
	"errors"
	"fmt"
)

type codedError struct {
	error
	code Code
}

func (e codedError) Unwrap() error { return e.error }

// Errorf is like fmt.Errorf for code that validates input and knows no status, such as a Validate method. The
// client gets the code if the error becomes the cause of a fault.
func (c Code) Errorf(format string, args ...any) error {
	return codedError{fmt.Errorf(format, args...), c}
}

// Of returns the code that Errorf gave to an error in err's chain, or "".
func Of(err error) Code {
	coded, _ := errors.AsType[codedError](err)
	return coded.code
}
