package main

import (
	"errors"
	"time"

	"github.com/intentlog/intentlog/internal/duration"
)

// age is a duration flag that also accepts days, such as 3d.
type age time.Duration

func (a *age) Type() string { return "age" }

func (a *age) String() string {
	if *a == 0 {
		return ""
	}
	return time.Duration(*a).String()
}

func (a *age) Set(s string) error { return a.set(duration.Parse(s)) }

func (a *age) set(d time.Duration, err error) error {
	if err == nil && d == 0 {
		return errors.New("the age must be more than zero")
	}
	*a = age(d)
	return err
}

// ago returns the current time minus the age, or the zero time if the flag is not set.
func (a *age) ago() time.Time {
	if *a == 0 {
		return time.Time{}
	}
	return time.Now().Add(-time.Duration(*a))
}

// retention is an [age] after which data is removed.
type retention struct{ age }

func (r *retention) Set(s string) error { return r.set(duration.ParseRetention(s)) }
