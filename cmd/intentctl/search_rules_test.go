package main

import (
	"context"
	"errors"
	"fmt"
	"html"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/worker"
)

var (
	printedJob = regexp.MustCompile(`(?m)^  (\S+) +pay `)
	linkedJob  = regexp.MustCompile(`</span> <a href="job\?id=([^"]+)"`)
)

// expectSearch checks what both tools show for a text, in order, and what they export. Each of found
// is a job and its match.
func (o office) expectSearch(t *testing.T, text string, found, near []string) {
	t.Helper()
	jobsIn := func(row *regexp.Regexp, text string) (jobs []string) {
		for _, m := range row.FindAllStringSubmatch(text, -1) {
			jobs = append(jobs, m[1])
		}
		return jobs
	}
	var jobs []string
	for _, row := range found {
		jobs = append(jobs, strings.Fields(row)[0])
	}

	address := "/find?text=" + url.QueryEscape(text)
	for row, shown := range map[*regexp.Regexp]string{printedJob: o.run(exitOK, "find", text), linkedJob: o.page(address)} {
		results, misses, _ := strings.Cut(shown, "Near misses")
		assert.Equal(t, jobs, jobsIn(row, results), "results for %q", text)
		assert.Equal(t, near, jobsIn(row, misses), "near misses for %q", text)
		assert.Regexp(t, fmt.Sprintf(`\b%d requests? found`, len(found)), results, text)
	}
	assert.ElementsMatch(t, found, o.export("job match", "find", text), "export of %q", text)
	assert.Equal(t, len(found)+1, strings.Count(o.page(address+"&as=csv"), "\n"), "lines in the CSV for %q", text)
}

func TestSearchAmounts(t *testing.T) {
	t.Parallel()
	eachOffice(t, func(t *testing.T, o office) {
		for job, amount := range map[string]string{
			"half": "1250.5", "round": "1250", "small": "19.9", "text": `"19.90"`, "cents": "1990", "unit": "1.25", "longer": "1250.55",
		} {
			o.post(job, "pay", "/", `{"to":"Okafor","amount":`+amount+`}`)
		}
		o.post("stranger", "pay", "/lose", `{"amount":1990.73}`)

		for _, text := range []string{"1250.50", "€1,250.50", "1.250,50 €", "1'250.50"} {
			o.expectSearch(t, text, []string{"half similar"}, nil)
		}
		o.expectSearch(t, "1,250.00", []string{"round similar"}, nil)
		o.expectSearch(t, "19.90", []string{"text exact", "small similar", "cents similar", "stranger digits"}, nil)
		assert.Equal(t, []string{"unit"}, o.export("job", "find", "1.25"))
		o.expectSearch(t, "Okafor 1,250.00", []string{"round words"}, nil)
		assert.ElementsMatch(t, []string{"round similar", "half digits", "longer digits"}, o.export("job match", "find", "1.250"), "three last digits are thousands")
	})
}

func TestAmountIsNoInvoiceNumber(t *testing.T) {
	t.Parallel()
	eachOffice(t, func(t *testing.T, o office) {
		o.post("stranger", "pay", "/invoices/21500", `{"invoice":21500,"amount":99.9}`)
		o.expectSearch(t, "€215.00", nil, []string{"stranger"})

		o.post("paid", "pay", "/", `{"grand_total":21500}`)
		o.expectSearch(t, "215,00 €", []string{"paid similar"}, []string{"stranger"})
	})
}

func TestSearchRanksDigitsLast(t *testing.T) {
	t.Parallel()
	eachOffice(t, func(t *testing.T, o office) {
		o.post("invoice-20817", "pay", "/", `{"amount":1799}`)
		o.post("regrouped", "pay", "/lose", `{"amount":208.17}`)
		o.post("iban", "pay", "/", `{"iban":"DE89370400440532020817"}`)
		o.post("decimals", "pay", "/", `{"amount":20817.35}`)

		shown := printedJob.FindAllStringSubmatch(o.run(exitOK, "find", "20817"), -1)
		require.Len(t, shown, 4)
		assert.Equal(t, []string{"invoice-20817", "regrouped"}, []string{shown[0][1], shown[1][1]}, "a hold is first only among its kind")
		assert.Equal(t, "invoice-20817", linkedJob.FindStringSubmatch(o.page("/find?text=20817"))[1])
		assert.ElementsMatch(t, []string{"invoice-20817 part", "regrouped digits", "iban digits", "decimals digits"}, o.export("job match", "find", "20817"))
		o.expectSearch(t, "17.99", []string{"invoice-20817 similar"}, nil)
	})
}

func TestSearchFieldNames(t *testing.T) {
	t.Parallel()
	eachOffice(t, func(t *testing.T, o office) {
		o.post("named", "pay", "/", `{"invoice":"41007"}`)
		o.post("nested", "pay", "/", `{"lines":[{"invoiceNo":"52008"}]}`)
		o.post("stranger", "pay", "/", `{"invoice":"9","order":"41007"}`)

		o.expectSearch(t, "invoice 41007", []string{"named words"}, []string{"stranger"})
		o.expectSearch(t, "Invoice no. 52008", []string{"nested words"}, nil)
		o.expectSearch(t, "voice 52008", nil, []string{"nested"})
		o.expectSearch(t, "job nested", []string{"nested words"}, nil)
		o.expectSearch(t, "invoice", nil, nil)
	})
}

func TestSearchLeadingZeros(t *testing.T) {
	t.Parallel()
	eachOffice(t, func(t *testing.T, o office) {
		o.post("phone", "pay", "/", `{"to":"+447700900123"}`)
		o.post("short", "pay", "/", `{"to":"7654321"}`)

		o.expectSearch(t, "07700 900123", []string{"phone digits"}, nil)
		o.expectSearch(t, "00447700900123", []string{"phone similar"}, nil)
		o.expectSearch(t, "07654321", nil, nil)
	})
}

func TestSearchNearMisses(t *testing.T) {
	t.Parallel()
	eachOffice(t, func(t *testing.T, o office) {
		o.post("invoice-20817", "pay", "/", `{"to":"Okafor Trading"}`)
		o.post("amount", "pay", "/lose", `{"amount":208.17,"to":"Okafor"}`)
		o.post("uuid", "pay", "/", `{"id":"550e8400-e29b-41d4-a716-446655440000"}`)

		o.expectSearch(t, "Invoice no. 20817", nil, []string{"invoice-20817", "amount"})
		o.expectSearch(t, "550e84", nil, []string{"uuid"})
		o.expectSearch(t, "Okafor Trading Ltd", nil, []string{"invoice-20817"})
		o.expectSearch(t, "Okafor Shipping", nil, nil)
		o.expectSearch(t, "Okafor Trading 31999", nil, nil)

		assert.Contains(t, o.run(exitOK, "find", "Invoice no. 20817"), "found in job: invoice-20817; missing: no.\n")
		assert.Contains(t, o.page("/find?text=Invoice+%3Cno%3E+20817"), "missing <span>&lt;no&gt;</span>")
		assert.Contains(t, o.run(exitOK, "find", "550e84"), "only inside a longer number")
		assert.NotContains(t, o.run(exitOK, "find", "550e84", "--state", "on hold"), "Near misses")
		assert.NotContains(t, o.run(exitOK, "find", "550e84", "--hide"), "Near misses")

		// The best one is shown, although worse ones have filled the list by then.
		for i := range 12 {
			o.post(fmt.Sprint("early-", i), "pay", "/", `{"iban":"DE8937046543205320"}`)
		}
		o.post("late", "pay", "/", `{"order":"654329"}`)
		shown := printedJob.FindAllStringSubmatch(o.run(exitOK, "find", "65432"), -1)
		require.Len(t, shown, 10)
		assert.Equal(t, "late", shown[0][1])
		assert.Empty(t, o.export("job", "find", "65432"))
	})
}

func TestDecisionIsFoundByItsOwnWords(t *testing.T) {
	t.Parallel()
	eachOffice(t, func(t *testing.T, o office) {
		o.post("twice", "pay", "/lose", `{"to":"Okafor"}`)
		o.run(exitOK, "retry", "twice", "--by", "ines", "--why", "not on the statement")
		o.post("twice", "pay", "/lose", `{"to":"Okafor"}`)
		holds, err := o.Holds(t.Context())
		require.NoError(t, err)
		o.run(exitOK, "reject", holds[0].ID, "--by", "omar", "--why", "paid in cash")

		for text, want := range map[string][]string{
			"ines": {"retry"}, "statement": {"retry"}, "omar": {"reject"}, "cash": {"reject"},
			"okafor": {"retry", "reject"}, "okafor omar": {"reject"}, "ines omar": nil,
		} {
			assert.Equal(t, want, o.export("decision", "find", "--decided", "1h", text), text)
			assert.Contains(t, o.page("/find?decided=1h&text="+url.QueryEscape(text)), fmt.Sprintf(": %d decision", len(want)), text)
		}
		assert.Equal(t, []string{"twice"}, o.export("job", "find", "ines"), "both decisions belong to the request")

		// The holds around a stop repeat its author and reason.
		o.post("stopped", "pay", "/lose", `{}`)
		o.run(exitFailure, "cancel", "stopped", "pay", "--by", "lena", "--why", "wrong account")
		holds, err = o.Holds(t.Context())
		require.NoError(t, err)
		o.run(exitOK, "reject", holds[0].ID, "--by", "omar", "--why", "never arrived")
		for _, text := range []string{"lena", "wrong account"} {
			assert.Equal(t, []string{"stop"}, o.export("decision", "find", "--decided", "1h", text), text)
		}
	})
}

func TestGiveUpIsFoundByItsOwnWords(t *testing.T) {
	t.Parallel()
	eachOffice(t, func(t *testing.T, o office) {
		require.Error(t, o.Job(t.Context(), "order", func(ctx context.Context, j *worker.Job) error {
			_, err := j.Do(ctx, "pay", intent.POST("bank", "/lose", []byte(`{"to":"Okafor"}`)))
			return errors.Join(err, errors.New("no luck"))
		}))
		o.run(exitOK, "confirm", "order", "--by", "ines", "--why", "on the statement", "--reference", "tx_7")
		o.run(exitOK, "give-up", "order", "--by", "omar", "--why", "it loops")

		for args, want := range map[string][]string{
			"ines": {"confirm"}, "tx_7": {"confirm"}, "okafor": {"confirm"}, "--target bank": {"confirm"},
			"omar": {"give-up"}, "loops": {"give-up"}, "order": {"confirm", "give-up"},
		} {
			assert.Equal(t, want, o.export("decision", strings.Fields("find --decided 1h "+args)...), args)
		}
		for args, want := range map[string][]string{
			"ines": {"Done pay"}, "omar": {"Given up"}, "order": {"Done pay"}, "omar --target bank": nil,
			"--state given-up ines": nil, "--state given-up okafor": {"Given up"}, "--state given-up omar --target bank": {"Given up"},
		} {
			assert.Equal(t, want, o.export("state action", strings.Fields("find "+args)...), args)
		}
	})
}

func TestLabelNeverHidesNumber(t *testing.T) {
	t.Parallel()
	eachOffice(t, func(t *testing.T, o office) {
		o.post("euros", "pay", "/", `{"amount":1250.5,"currency":"EUR"}`)
		o.post("dollars", "pay", "/", `{"amount":99.9,"currency":"USD","invoice":"20818","ref":"FT27008K4Q9Z"}`)
		o.post("stranger", "pay", "/", `{"amount":20818,"fee":2.75,"code":"K4Q75ZT","at":"00:28:46"}`)
		o.post("minor", "pay", "/", `{"amount":7500}`)
		o.post("pence", "pay", "/", `{"amountInPence":8800,"percent":7500}`)

		o.expectSearch(t, "1 250,50 EUR", []string{"euros words"}, nil)
		o.expectSearch(t, "(1,250.50)", []string{"euros similar"}, nil)
		o.expectSearch(t, "US$99.90", nil, []string{"dollars"})
		o.expectSearch(t, "INV-20818", nil, []string{"dollars", "stranger"})
		o.expectSearch(t, "Ref:FT27008K4Q9Z", nil, []string{"dollars"})
		o.expectSearch(t, "03.01.2027 SEPA Gutschrift FT27008K4Q9Z Danke", nil, []string{"dollars"})
		o.expectSearch(t, "£88", []string{"pence similar"}, nil)
		o.expectSearch(t, "28", nil, []string{"stranger"})

		shown := o.run(exitOK, "find", "€75")
		assert.Contains(t, shown, "0 requests found, but 3 near misses follow.")
		assert.Contains(t, shown, "the amount may be in cents")
		assert.Equal(t, "stranger", printedJob.FindAllStringSubmatch(shown, -1)[2][1])
		assert.Empty(t, o.export("job", "find", "€75"))
	})
}

func TestSearchSaysThatJobsAreErased(t *testing.T) {
	t.Parallel()
	const note = "Some jobs are erased, and can be found only by ID or reference."
	eachErasable(t, func(t *testing.T, e *erasable) {
		e.book("paid", "/invoices")
		assert.NotContains(t, e.ctl(exitOK, "find", "92.50"), note)

		e.age()
		e.ctl(exitOK, "erase", "paid", "--yes")
		assert.Contains(t, e.ctl(exitOK, "find", "92.50"), "0 requests found. The search covered the whole log. "+note)
		assert.Contains(t, e.ctl(exitOK, "find", "in_1"), "1 request found")
	})
}

func TestExportMarksCutFields(t *testing.T) {
	t.Parallel()
	eachOffice(t, func(t *testing.T, o office) {
		o.post("long", "pay", "/", `{"lines":[`+strings.Repeat("1,", 42)+`1]}`)
		o.post("short", "pay", "/", `{"lines":[`+strings.Repeat("1,", 39)+`1]}`)
		assert.Regexp(t, "lines.40: 1; … and 3 more fields$", o.export("request", "find", "long")[0])
		assert.Regexp(t, "lines.40: 1$", o.export("request", "find", "short")[0])
		assert.Contains(t, o.page("/find?text=long&as=csv"), "… and 3 more fields")
	})
}

func TestBulkIsWhatWasDecidedTogether(t *testing.T) {
	// Beside other tests, a stall of three seconds could split a bulk decision in two.
	eachOffice(t, func(t *testing.T, o office) {
		decide := func(by string, jobs ...string) {
			for _, job := range jobs {
				o.post(job, "pay", "/lose", `{"note":"checked"}`)
			}
			o.run(exitOK, append([]string{"confirm", "--by", by, "--why", "checked"}, jobs...)...)
		}
		decide("ada", "early-1", "early-2")
		time.Sleep(3100 * time.Millisecond)
		decide("ada", "a", "b", "c", "d", "e")
		decide("omar", "other")

		links := regexp.MustCompile(`In bulk</span> <a href="([^"]+)"><b>(\d+) requests`).FindAllStringSubmatch(o.page("/find?decided=1h"), -1)
		require.Len(t, links, 1)
		assert.Equal(t, "5", links[0][2])
		assert.Contains(t, o.run(exitOK, "find", "--decided", "1h"), "5 requests: Marked as done by ada")

		var shown []string
		for _, m := range linkedJob.FindAllStringSubmatch(o.page("/"+html.UnescapeString(links[0][1])), -1) {
			shown = append(shown, m[1])
		}
		assert.ElementsMatch(t, []string{"a", "b", "c", "d", "e"}, shown)
	})
}
