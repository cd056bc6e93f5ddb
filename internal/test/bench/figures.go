package main

import (
	"fmt"
	"io"
	"slices"
)

// series identifies the measurements of one system under one workload.
type series struct {
	system   string
	workload workload
}

// measurements holds the results of each series, one for each run.
type measurements map[series][]measurement

// figure is a quantity with its range over the runs.
type figure struct {
	Name     string  `json:"name"`
	Of       string  `json:"of"`
	Median   float64 `json:"median"`
	Low      float64 `json:"low"`
	High     float64 `json:"high"`
	decimals int
}

func newFigure(name, of string, decimals int, values []float64) figure {
	return figure{Name: name, Of: of, Median: median(values), Low: slices.Min(values), High: slices.Max(values), decimals: decimals}
}

// writeTables prints the figures as Markdown, with a table for each run of figures of one name.
func writeTables(w io.Writer, figures []figure) {
	for len(figures) > 0 {
		n := 1
		for n < len(figures) && figures[n].Name == figures[0].Name {
			n++
		}
		writeTable(w, figures[:n])
		figures = figures[n:]
	}
}

func writeTable(w io.Writer, figures []figure) {
	fmt.Fprintf(w, "| %s | median | range |\n|---|--:|--:|\n", figures[0].Name)
	for _, f := range figures {
		fmt.Fprintf(w, "| %s | %.*f | %.*f to %.*f |\n", f.Of, f.decimals, f.Median, f.decimals, f.Low, f.decimals, f.High)
	}
	fmt.Fprintln(w)
}

// shown lists the systems in the order in which they are reported.
var shown = []string{
	onSQLite, sendSQLite, outcomeSQLite, dbosFull, dbosShipped, tableSQLite,
	onPostgres, sendPostgres, outcomePostgres, dbosPostgres, tablePostgres, onFluss, twoSyncedWrites,
}

// each returns a figure for each system that was measured under a workload.
func (s measurements) each(name string, w workload, decimals int, value func(system string, got measurement) float64) (all []figure) {
	for _, system := range shown {
		var values []float64
		for _, got := range s[series{system, w}] {
			values = append(values, value(system, got))
		}
		if len(values) > 0 {
			all = append(all, newFigure(name, system, decimals, values))
		}
	}
	return all
}

// addedLatency returns how much longer a call takes than the median call without a log.
func (s measurements) addedLatency() (medians, p99s []figure) {
	var bare []float64
	for _, got := range s[series{bareHTTP, slowService}] {
		bare = append(bare, got.Median)
	}
	base := median(bare)

	medians = s.each("ms added to a 50 ms call, 50th percentile", slowService, 2, func(_ string, got measurement) float64 { return got.Median - base })
	p99s = s.each("ms added to a 50 ms call, 99th percentile", slowService, 2, func(_ string, got measurement) float64 { return got.P99 - base })
	return medians, p99s
}

func hasOnOutcome(system string) bool { return system == outcomeSQLite || system == outcomePostgres }

// rates returns the calls per second. With OnOutcome, a call counts only once its row is committed.
func (s measurements) rates() []figure {
	return s.each("calls per second, 64 callers", manyCallers, 0, func(system string, got measurement) float64 {
		if hasOnOutcome(system) {
			return got.Rate * got.Delivered
		}
		return got.Rate
	})
}

// ratios compares the speed of intentlog with that of its peers. Each ratio is taken within one
// run, because the speed of the machine may change between runs.
func (s measurements) ratios() (all []figure) {
	for _, pair := range []struct {
		ours, peer string
		workload   workload
	}{
		{onSQLite, dbosFull, oneCaller},
		{onSQLite, dbosShipped, oneCaller},
		{onSQLite, tableSQLite, oneCaller},
		{onSQLite, twoSyncedWrites, oneCaller},
		{onPostgres, dbosPostgres, oneCaller},
		{onPostgres, tablePostgres, oneCaller},
		{onSQLite, dbosFull, manyCallers},
		{onSQLite, dbosShipped, manyCallers},
		{onSQLite, tableSQLite, manyCallers},
		{onPostgres, dbosPostgres, manyCallers},
		{onPostgres, tablePostgres, manyCallers},
	} {
		ours := s[series{pair.ours, pair.workload}]
		peer := s[series{pair.peer, pair.workload}]

		var values []float64
		for run := range min(len(ours), len(peer)) {
			if pair.workload == oneCaller {
				values = append(values, peer[run].Median/ours[run].Median)
			} else {
				values = append(values, ours[run].Rate/peer[run].Rate)
			}
		}
		if len(values) > 0 {
			all = append(all, newFigure("times as fast, "+string(pair.workload), pair.ours+" / "+pair.peer, 2, values))
		}
	}
	return all
}

// costs returns what one call takes, apart from time.
func (s measurements) costs() []figure {
	cpu := s.each("µs of the server's CPU for a call", counted, 0, func(_ string, got measurement) float64 { return got.Cost.ServerCPU })
	return slices.Concat(
		s.each("commits (syncs) for a call", counted, 1, func(_ string, got measurement) float64 { return got.Cost.Commits }),
		s.each("commits (syncs) for a quiet caller's call", counted, 1, func(_ string, got measurement) float64 { return got.Cost.QuietCommits }),
		s.each("WAL bytes for a call", counted, 0, func(_ string, got measurement) float64 { return got.Cost.WALBytes }),
		s.each("allocations for a call", counted, 0, func(_ string, got measurement) float64 { return got.Cost.Allocations }),
		slices.DeleteFunc(cpu, func(f figure) bool { return f.High == 0 }), // not measured
	)
}

// figures returns all results.
func (s measurements) figures() []figure {
	medians, p99s := s.addedLatency()
	alone := s.each("ms for a call, one caller", oneCaller, 2, func(_ string, got measurement) float64 { return got.Median })

	delivered := s.each("% of outcomes delivered, 64 callers", manyCallers, 1, func(_ string, got measurement) float64 { return 100 * got.Delivered })
	delivered = slices.DeleteFunc(delivered, func(f figure) bool { return !hasOnOutcome(f.Of) })

	return slices.Concat(medians, p99s, alone, s.rates(), delivered, s.ratios(), s.costs())
}
