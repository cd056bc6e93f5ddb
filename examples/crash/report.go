package main

import (
	"encoding/json"
	"fmt"
	"io"
	"text/tabwriter"
)

const introduction = `A worker asks a help desk service to create a follow-up for a support ticket.
It records the request in a log (%s) before sending it.

Each case below interrupts a real worker process at a bad moment. Whoever
recovers the job reads the log, asks the service for a receipt, and decides:

  Retry        The request is safe to send, with the same body and idempotency key.
  Reconcile    The service has a receipt. Record it, and don't send again.
  HoldUnknown  Sending might create a duplicate. Wait for evidence or an operator.

In the "recover-" cases, the program calls recovery.Send and recovery.Recover.
In the others it uses a Worker, and first classifies the ticket. That adds:

  Resume       No request was recorded yet, so the job simply continues.
`

func printIntroduction(out io.Writer, storeKind string) {
	fmt.Fprintf(out, introduction, storeKind)
}

const legend = `
The numbers come from the service's own ledger, not from the workers:
  EFFECTS   follow-ups that existed before and after recovery
  REQUESTS  requests for a follow-up that arrived; the service deduplicates them by key
  COMPUTED  times that the ticket was classified, which is safe to repeat

`

// printSummary prints a table with one row per case.
func printSummary(out io.Writer, results []Result) error {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "\nCASE\tDECISION\tEFFECTS\tREQUESTS\tCOMPUTED\tRESULT")
	for _, r := range results {
		verdict := "ok"
		if !r.OK {
			verdict = "FAILED"
		}
		fmt.Fprintf(table, "%s\t%s\t%d -> %d\t%d\t%d\t%s\n",
			r.Case, r.Decision, r.EffectsBefore, r.Effects, r.Sends, r.Computations, verdict)
	}
	if err := table.Flush(); err != nil {
		return err
	}

	failed := countFailed(results)
	conclusion := "No follow-up was created twice."
	if failed > 0 {
		conclusion = "The lines above that start with FAILED say what went wrong."
	}
	_, err := fmt.Fprintf(out, "%s%d of %d cases passed. %s\n", legend, len(results)-failed, len(results), conclusion)
	return err
}

// printJSON prints each result as a line of JSON.
func printJSON(out io.Writer, results []Result) error {
	encoder := json.NewEncoder(out)
	for _, r := range results {
		if err := encoder.Encode(r); err != nil {
			return err
		}
	}
	return nil
}

func countFailed(results []Result) int {
	failed := 0
	for _, r := range results {
		if !r.OK {
			failed++
		}
	}
	return failed
}
