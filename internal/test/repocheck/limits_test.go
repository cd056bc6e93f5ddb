package repocheck

import (
	"errors"
	"fmt"
	"go/constant"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/store"
)

// limitSources says where the code sets each row of docs/limits.md. Most of the values aren't
// exported, so the test reads them from the source.
var limitSources = []struct {
	row        string // the start of the row's first cell
	dir, quote string // a package, and a text that occurs once in it, with % for the value
}{
	{"a job ID", "internal/ids", "Max = %"},
	{"an action's name", "internal/ids", "MaxName = %"},
	{"a request's body", "intent", "MaxPayload = %"},
	{"a job whose request is replaced", "internal/engine", "maxReplacedJob = %"},
	{"`Target.MaxResponse`", "internal/httpcall", "s.MaxResponse <= 0 { s.MaxResponse = %"},
	{"a receipt", "internal/history", "MaxReceipt = %"},
	{"an error response's body", "internal/history", "maxBody = %"},
	{"a response's body that is read", "internal/httpcall", "maxKept = %"},
	{"the reason for a decision", "internal/ops/rulings", "maxReason = %"},
	{"the reason for a cancellation", "internal/decide", "func Clip(s string) string { const most = %"},

	{"`Target.Timeout`:", "internal/httpcall", "time.Minute } return %"},
	{"`Target.Timeout` for", "internal/httpcall", "case forSDK: return %"},
	{"`Target.MaxDuration`", "internal/httpcall", "s.MaxDuration = %"},
	{"one call of `Target.Ready`", "internal/ready", "const Timeout = %"},
	{"`recovery.Options.LookupTimeout`", "internal/engine", "maxLookup = %"},
	{"`recovery.Options.Lease`", "internal/history", "DefaultLease = %"},
	{"what that default adds", "recovery", "forReadyAndLog = %"},
	{"`recovery.Options.Interval`", "recovery", "cmp.Or(opts.Interval, %"},
	{"until a hold is", "recovery", "stalledAfter = %"},
	{"until `OnHold` reports a wrapped", "internal/runner", "mayResolve { grace = %"},
	{"until `recovery.Run` logs", "recovery", "hangsAfter = %"},
	{"the longest backoff of `Recover`", "internal/engine", "lastRetryWait = %"},
	{"`Contract.PendingLimit`", "internal/engine", "defaultPendingLimit = %"},
	{"the longest wait after", "internal/headers", "const longest = %"},
	{"from recording a", "internal/engine", "pauseDelay = %"},
	{"a call's wait for a log", "internal/engine", "maxStoreCall = %"},
	{"a `Worker` call's wait for a service", "internal/engine", "maxBusy = %"},
	{"a `Worker` call's wait for another", "internal/engine", "maxOtherWorker = %"},
	{"`worker.Options.TakeoverAfter`", "worker", "cmp.Or(opts.TakeoverAfter, %"},
	{"`Worker.Close`", "worker", "closeTimeout = %"},
	{"one call of `OnOutcome`", "store/sqlitestore", "outcomeTimeout = %"},
	{"`pgstore.Options.Timeout`", "store/pgstore", "const maxTimeout = %"},
	{"a migration's wait", "store/pgstore", "migrateLockTimeout = %"},
	{"the longest backoff after `OnOutcome`", "internal/sqlstore", "lastRetry = %"},
	{"the shortest retention", "internal/history", "MinRetention = %"},
	{"a search", "internal/ops/search", "maxSearchTime = %"},
	{"a cancellation's search", "internal/ops/rulings", "maxNamingTime = %"},
	{"a client's time", "cmd/intentctl/internal/proxy", "readTimeout = %"},

	{"`Target.MaxSends`", "internal/engine", "defaultMaxSends = %"},
	{"`Target.Parallel`", "internal/limit", "defaultParallel = %"},
	{"`Target.BreakerThreshold`", "internal/limit", "defaultThreshold = %"},
	{"holds of a wrapped call", "internal/decide", "freeHolds = %"},
	{"lookups that `Recover`", "recovery", "maxLookups = %"},
}

var units = map[string]int64{
	"": 1, "byte": 1, "character": 1, "KiB": 1 << 10, "MiB": 1 << 20,
	"second": int64(time.Second), "minute": int64(time.Minute), "hour": int64(time.Hour), "day": int64(24 * time.Hour),
}

var limitRow = regexp.MustCompile(`(?m)^\| ([^|]+) \| ([\d,]+) ?(\w*?)s? \|`)

// Every value in docs/limits.md is that of the code, and so is every value in a link to that page.
func TestDocsLimits(t *testing.T) {
	page, err := os.ReadFile(filepath.Join(root, "docs", "limits.md"))
	require.NoError(t, err)
	rows := limitRow.FindAllStringSubmatch(string(page), -1)
	require.Len(t, rows, len(limitSources))

	for i, row := range rows {
		source := limitSources[i]
		require.True(t, strings.HasPrefix(row[1], source.row), "row %q isn't %q", row[1], source.row)

		n, err := strconv.ParseInt(strings.ReplaceAll(row[2], ",", ""), 10, 64)
		require.NoError(t, err)
		require.Equal(t, valueIn(t, source.dir, source.quote), n*units[row[3]], row[1])
	}

	for _, name := range files(t, ".md", "llms.txt") {
		text, err := os.ReadFile(name)
		require.NoError(t, err)
		for _, m := range limitLink.FindAllStringSubmatch(strings.Join(strings.Fields(string(text)), " "), -1) {
			if err := checkLimitLink(string(page), m[1], m[2], m[3]); err != nil {
				t.Errorf("%s: %s: %v", name, m[0], err)
			}
		}
	}
}

var (
	limitLink = regexp.MustCompile(`\[([^\[\]]*)\]\((?:[^)\s]*/)?limits\.md(?:#([^)\s]*))?(?: "([^"]*)")?\)`)
	number    = regexp.MustCompile(`\d+(?:[,.]\d+)*`)
	markup    = regexp.MustCompile("[`\\[]|\\]\\([^)]*\\)")
)

// checkLimitLink compares a link with the row of docs/limits.md that its title names, as in
//
//	[30 seconds](limits.md#times "a call's wait for a log")
//
// A link to the whole page needs no title, unless it has a number.
func checkLimitLink(page, text, section, title string) error {
	numbers := number.FindAllString(text, -1)
	switch {
	case section == "" && title == "" && len(numbers) == 0:
		return nil
	case section == "" || title == "":
		return errors.New("the link needs a section, and the start of its row as a title")
	}

	_, table, _ := strings.Cut(strings.ToLower(page), "\n## "+section+"\n")
	table, _, _ = strings.Cut(table, "\n## ")
	var values []string
	for _, row := range limitRow.FindAllStringSubmatch(page, -1) {
		if strings.Contains(table, strings.ToLower(row[0])) && strings.HasPrefix(markup.ReplaceAllString(row[1], ""), title) {
			values = append(values, strings.TrimSpace(strings.Split(row[0], "|")[2]))
		}
	}
	if len(values) != 1 {
		return fmt.Errorf("the title must match one row of that section, but matches %d", len(values))
	}

	value := values[0]
	hasValue := regexp.MustCompile(`\b` + value + `\b`).MatchString(text)
	if !hasValue || !slices.Equal(numbers, number.FindAllString(value, -1)) {
		return fmt.Errorf("the link's text must have %q, and no other number", value)
	}
	return nil
}

func TestLimitLinkCheck(t *testing.T) {
	const page = "\n## Times\n| `Close`'s [wait](a.md) | 1 minute |\n| a read | 2 seconds |\n| a retry | 2 seconds |\n## Counts\n| sends | 3 |\n"
	for link, valid := range map[string]bool{
		`[the limits](limits.md)`:                                 true,
		`[up to 1 minute](../limits.md#times "Close's wait")`:     true,
		`[3 requests](limits.md#counts "sends")`:                  true,
		`[1 minute](limits.md)`:                                   false,
		`[1 minute](limits.md#times)`:                             false,
		`[briefly](limits.md#times "Close")`:                      false,
		`[1 hour](limits.md#times "Close")`:                       false,
		`[0.1 minute](limits.md#times "Close")`:                   false,
		`[2 seconds](limits.md#times "a re")`:                     false,
		`[3 requests](limits.md#times "sends")`:                   false,
		`[3,000 requests](limits.md#counts "sends")`:              false,
		`[2 seconds](limits.md#times "a row that doesn't exist")`: false,
	} {
		m := limitLink.FindStringSubmatch(link)
		require.NotNil(t, m, link)
		require.Equal(t, valid, checkLimitLink(page, m[1], m[2], m[3]) == nil, link)
	}
}

// valueIn evaluates the constant expression that follows a quotation from a package's source.
func valueIn(t *testing.T, dir, quote string) int64 {
	t.Helper()
	names, err := filepath.Glob(filepath.Join(root, dir, "*.go"))
	require.NoError(t, err)

	before := strings.Fields(regexp.QuoteMeta(strings.TrimSuffix(quote, "%")))
	pattern := regexp.MustCompile(`\b` + strings.Join(before, `\s+`) + ` ([^\n)]+)`)
	var found [][]string
	for _, name := range names {
		if !strings.HasSuffix(name, "_test.go") {
			text, err := os.ReadFile(name)
			require.NoError(t, err)
			found = append(found, pattern.FindAllStringSubmatch(string(text), -1)...)
		}
	}
	require.Len(t, found, 1, "%q in %s", quote, dir)

	expression := found[0][1]
	for name, d := range map[string]time.Duration{"time.Second": time.Second, "time.Minute": time.Minute, "time.Hour": time.Hour, "store.MaxAppendDelay": store.MaxAppendDelay} {
		expression = strings.ReplaceAll(expression, name, strconv.FormatInt(int64(d), 10))
	}
	result, err := types.Eval(token.NewFileSet(), nil, token.NoPos, expression)
	require.NoError(t, err)
	value, _ := constant.Int64Val(result.Value)
	return value
}
