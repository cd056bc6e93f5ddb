package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/internal/fluss/flusstest"
	"github.com/intentlog/intentlog/recovery"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/flussstore"
)

// These tests cover the names that end in /*, and recovery.Erase on the stores that the tests of
// package recovery may not import.

// withData returns those of the jobs that still have their data.
func (e *erasable) withData(jobs ...string) []string {
	return slices.DeleteFunc(slices.Clone(jobs), func(job string) bool { return !e.hasData(job) })
}

// The PostgreSQL server's locale ignores case and punctuation at first, so its order would put some
// of the other jobs inside the range, and some of the customer's outside.
func TestEraseRangeIsExact(t *testing.T) {
	t.Parallel()
	others := []string{
		"acme/a_n", "acme/a_n.", "acme/a_n./1", "acme/a_n-1", "acme/a_n0", "acme/a_n0/1", "acme/a_n:1", "acme/a_na/1",
		"acme/A_N/1", "acme/ann/1", "acme/an/1", "acme//1", "/acme/a_n/1",
	}
	below := []string{"acme/a_n/", "acme/a_n/-", "acme/a_n//1", "acme/a_n/1", "acme/a_n/1/2", "acme/a_n/Z", "acme/a_n/zz"}
	all := slices.Concat(others, below)

	for api, erase := range map[string]func(e *erasable, name string) (matched bool){
		"recovery": func(e *erasable, name string) bool {
			kept, err := recovery.Erase(e.t.Context(), e.worker.Log(), name)
			require.Nil(e.t, kept)
			if err != nil {
				require.ErrorIs(e.t, err, intentlog.ErrNotRecorded)
			}
			return err == nil
		},
		"intentctl": func(e *erasable, name string) bool {
			var out strings.Builder
			status := run(e.t.Context(), []string{"--log", e.address, "erase", name, "--yes"}, &out, &out)
			if status != exitOK {
				require.Equal(e.t, exitFailure, status, &out)
				require.Contains(e.t, out.String(), "matches no job")
			}
			return status == exitOK
		},
	} {
		t.Run(api, func(t *testing.T) {
			t.Parallel()
			eachErasable(t, func(t *testing.T, e *erasable) {
				for _, job := range all {
					e.book(job, "/invoices")
				}
				e.age()

				for _, name := range []string{"acme", "acme/", "acme//*", "/*", "acme/a/*", "acme/___/*", "ACME/*"} {
					require.False(t, erase(e, name), name)
				}
				require.Equal(t, all, e.withData(all...))

				for range 2 {
					require.True(t, erase(e, "acme/a_n/*"))
					require.Equal(t, others, e.withData(all...))
				}
				require.True(t, erase(e, "acme/a_n"))
				require.Equal(t, others[1:], e.withData(all...))

				for _, job := range all {
					e.book(job, "/invoices")
				}
				require.EqualValues(t, len(all), e.sent.Load())
				require.Contains(t, e.ctl(exitOK, "verify"), " 0 damaged")
			})
		})
	}
}

func TestEraseSeveralNames(t *testing.T) {
	t.Parallel()
	eachErasable(t, func(t *testing.T, e *erasable) {
		jobs := []string{"ann/1", "ann/2", "bob/1"}
		for _, job := range jobs {
			e.book(job, "/invoices")
		}
		e.age()

		for _, invalid := range []string{"*", "ann*", "*/1", "ann/**", "a%/*"} {
			e.ctl(exitUsage, "erase", "--yes", "ann/*", invalid)
		}
		require.Regexp(t, `^ann/1  Done.*\nann/2  Done.*\n2 jobs would be erased`, e.ctl(exitOK, "erase", "ann/*", "ann/1"))
		require.Contains(t, e.ctl(exitFailure, "erase", "ann/*", "eve/*"), `"eve/*" matches no job`)
		require.Equal(t, jobs, e.withData(jobs...))

		out := e.ctl(exitFailure, "erase", "--yes", "eve", "\ufeffann/*\r", "ann/1")
		require.Contains(t, out, `"eve" matches no job`)
		require.Contains(t, out, "2 jobs were erased")
		require.Equal(t, jobs[2:], e.withData(jobs...))
	})
}

func TestEraseRangeKeepsJobs(t *testing.T) {
	t.Parallel()
	eachErasable(t, func(t *testing.T, e *erasable) {
		for _, job := range []string{"ann/altered", "ann/done", "ann/headless", "ann/later"} {
			e.book(job, "/invoices")
		}
		e.book("ann/held", "/lost")
		e.exec("UPDATE " + e.prefix + "job_events SET emitted_at_ms = 1 WHERE job_id = 'ann/altered'")
		e.exec("DELETE FROM " + e.prefix + "job_events WHERE job_id = 'ann/headless' AND step = 1")
		e.exec("UPDATE " + e.prefix + "log SET on_outcome = true")
		e.book("ann/undelivered", "/invoices")
		e.age()
		e.exec("UPDATE " + e.prefix + "log SET on_outcome = false")
		e.book("ann/recent", "/invoices")

		requireAdvice := func(out string) {
			for _, advice := range []string{"delete ann/altered --damaged", "delete ann/headless --damaged", "confirm ann/held", "try again in", "not yet delivered"} {
				require.Contains(t, out, advice)
			}
		}
		out := e.ctl(exitFailure, "erase", "ann/*")
		requireAdvice(out)
		require.Contains(t, out, "2 jobs would be erased")

		kept, err := recovery.Erase(t.Context(), e.log, "ann/*")
		require.Equal(t, []string{"ann/altered", "ann/headless", "ann/held", "ann/recent", "ann/undelivered"}, kept)
		require.ErrorIs(t, err, store.ErrJobOpen)
		require.ErrorIs(t, err, store.ErrCorrupt)
		require.Empty(t, e.withData("ann/done", "ann/later"))
		requireAdvice(e.ctl(exitFailure, "erase", "ann/*", "--yes"))

		_, err = recovery.Erase(t.Context(), e.log, "ann/undelivered")
		require.ErrorIs(t, err, store.ErrJobOpen)
		_, err = recovery.Erase(t.Context(), e.log, "ann/altered")
		require.ErrorIs(t, err, store.ErrCorrupt)
		require.NotErrorIs(t, err, store.ErrJobOpen)

		e.ctl(exitOK, "delete", "ann/altered", "ann/headless", "--damaged", "--yes")
		e.ctl(exitOK, "confirm", "ann/held", "--by", "ada", "--why", personal+" has it")
		e.exec("DELETE FROM " + e.prefix + "undelivered_outcomes")
		e.age()
		require.Contains(t, e.ctl(exitOK, "erase", "ann/*", "--yes"), "3 jobs were erased")
		require.Empty(t, e.withData(kept...))
	})
}

func TestEraseWithoutPrivilege(t *testing.T) {
	t.Parallel()
	e := erasableOnPostgres(t)
	e.book("ann/0", "/lost")
	for i := range 20 {
		e.book(fmt.Sprint("ann/", i+1), "/invoices")
	}
	e.age()
	e.exec("CREATE ROLE shop LOGIN")
	e.ctl(exitOK, "migrate", "--role", "shop")
	log, err := (&logFlags{flag: strings.Replace(e.address, "postgres@", "shop@", 1)}).open(t.Context(), readWrite)
	require.NoError(t, err)
	defer log.Close()

	kept, err := recovery.Erase(t.Context(), log, "ann/*")
	require.ErrorContains(t, err, "intentctl migrate --delete")
	require.NotErrorIs(t, err, store.ErrJobOpen)
	require.Len(t, e.withData(kept...), 21)

	e.ctl(exitOK, "migrate", "--role", "shop", "--delete")
	kept, err = recovery.Erase(t.Context(), log, "ann/*")
	require.ErrorIs(t, err, store.ErrJobOpen)
	require.Equal(t, []string{"ann/0"}, kept)
}

func TestEraseFromGoOnFluss(t *testing.T) {
	t.Parallel()
	fake, err := flusstest.NewFake(flusstest.FakeOptions{})
	require.NoError(t, err)
	defer fake.Close()
	log, err := flussstore.Open(t.Context(), fake.Bootstrap(), &flussstore.Options{Create: true, Buckets: 1, Dial: fake.Dial})
	require.NoError(t, err)
	defer log.Close()

	for _, name := range []string{"ann/1", "ann/*"} {
		_, err = recovery.Erase(t.Context(), log, name)
		require.ErrorIs(t, err, errors.ErrUnsupported)
	}
}
