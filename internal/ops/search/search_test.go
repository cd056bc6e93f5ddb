package search_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/internal/ops/search"
	"github.com/intentlog/intentlog/internal/ops/table"
	"github.com/intentlog/intentlog/internal/test/holds"
	_ "github.com/intentlog/intentlog/internal/test/lazygc"
	"github.com/intentlog/intentlog/internal/test/opstest"
	"github.com/intentlog/intentlog/store"
	"github.com/intentlog/intentlog/store/memstore"
)

func run(t *testing.T, log store.WorkerStore, s search.Search) *search.Found {
	t.Helper()
	found, err := s.Run(t.Context(), log, 10, func(int, []table.Row) {})
	require.NoError(t, err)
	require.LessOrEqual(t, len(found.Rows), 10)
	return found
}

func TestSearch(t *testing.T) {
	log := memstore.New(nil)
	require.NoError(t, holds.Fill(t.Context(), log, 600))
	require.Equal(t, 40, run(t, log, search.Search{Text: "SØNDERGAARD"}).Matches)
	require.Equal(t, 1, run(t, log, search.Search{Text: "INV-595"}).Matches)
	require.Equal(t, 0, run(t, log, search.Search{Text: "SØNDERGAARD", Hide: true}).Matches)
	require.Equal(t, 1, run(t, log, search.Search{Text: "voice-595", Hide: true}).Matches)
}

func TestSearchTimeLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := memstore.New(nil)
		require.NoError(t, holds.Fill(t.Context(), log, 2100))
		found, err := search.Search{Text: "ferrand"}.Run(t.Context(), log, 10, func(int, []table.Row) { time.Sleep(time.Hour) })
		require.NoError(t, err)
		require.Contains(t, found.Summary(), "stopped after 2,000 jobs")
	})
}

func TestSearchSpellings(t *testing.T) {
	for name, c := range map[string]struct {
		body, text string
		want       int
	}{
		"json_ampersand": {`{"to":"Okafor \u0026 Sons"}`, "Okafor & Sons", 1},
		"json_capital":   {`{"to":"\u00d8rsted A\/S"}`, "Ørsted A/S", 1},
		"form":           {`to=%C3%98rsted%20Wind+Power`, "Ørsted Wind Power", 1},
		"xml":            {`<to>Okafor &amp; Sons</to>`, "Okafor & Sons", 1},
		"binary":         {"\x00\xffNordwind", "nordwind", 1},
		"form_in_json":   {`{"body":"{\"to\":\"%C3%98rsted\"}"}`, "Ørsted", 1},
		"array":          {`[` + strings.Repeat("1,", 50) + `{"to":"Nordwind"}]`, "nordwind", 1},
		"xml_attribute":  {`<pay to="Nordwind"/>`, "nordwind", 1},
		"xml_element":    {`<pay>5</pay>`, "pay 5", 1}, // The action is called pay.
		"xml_name":       {`<beneficiary>5</beneficiary>`, "beneficiary", 0},
		"not_xml":        {`<ann@example.com> wrote`, "ann@example.com", 1},
		"xml_comment":    {`<a><!-- batch Zebra --></a>`, "zebra", 1},
		"xml_latin1":     {"<?xml version=\"1.0\" encoding=\"ISO-8859-1\"?><a>J\xfcrgen Wei\xdf</a>", "Jürgen Weiß", 1},
		"csv_latin1":     {"name;amount\nBj\xf6rk;3\n", "Björk", 1},
		"stray_byte":     {"Björk \xff", "Björk", 1},
		"utf16":          {"\xff\xfeN\x00o\x00r\x00d\x00", "nord", 1},
		"field_name":     {`{"beneficiary":"Ann"}`, "beneficiary", 0},
		"data_as_name":   {`{"INV-123":5}`, "inv 123", 1},
		"two_values":     {`{"a":"12","b":"34"}`, "1234", 0},
		"address":        {`{"to":"ann@web.de","cc":"bob@gmail.com"}`, "ann@gmail.com", 0},
		"log_format":     {`{}`, "carnation", 0},
	} {
		t.Run(name, func(t *testing.T) {
			w := opstest.Open(t, memstore.New(nil), intentlog.Target{Send: opstest.Lose})
			opstest.Hold(t, w, "pay", []byte(c.body))
			require.Equal(t, c.want, run(t, w.Log(), search.Search{Text: c.text}).Matches)
		})
	}
}

// curl sends any body as a form.
func TestSearchForms(t *testing.T) {
	for body, text := range map[string]string{
		`Pay Nordwind today`:            "nordwind",
		`<to>Nordwind</to><sum a="1"/>`: "nordwind",
		`{"to":"Nordwind","key":"a=b"}`: "nordwind",
		`amounts[INV-123]=5`:            "INV-123",
		`to=Okafor+%26+Sons`:            "Okafor & Sons",
	} {
		w := opstest.Open(t, memstore.New(nil), intentlog.Target{Send: opstest.Lose})
		in := intent.POST("bank", "/", []byte(body))
		in.Header = http.Header{"Content-Type": {"application/x-www-form-urlencoded"}}
		require.NoError(t, w.Enqueue(t.Context(), "j", "pay", in))
		require.Equal(t, 1, run(t, w.Log(), search.Search{Text: text}).Matches, body)
	}
}

func TestSearchTextOfID(t *testing.T) {
	w := opstest.Open(t, memstore.New(nil), intentlog.Target{Send: opstest.Lose})
	in := intent.POST("bank", "/", nil)
	require.NoError(t, w.Enqueue(t.Context(), "acme/"+intent.ID("M\u00e4rz 5"), "pay", in))
	require.NoError(t, w.Enqueue(t.Context(), "payroll", intent.ID("Jose\u0301"), in))
	require.NoError(t, w.Enqueue(t.Context(), "payroll", intent.ID("Jos\u00e8"), in))

	for text, want := range map[string]int{"M\u00e4rz 5": 1, "Ma\u0308rz 5": 1, "Jos\u00e9": 1, "M\u00f6rz 5": 0} {
		require.Equal(t, want, run(t, w.Log(), search.Search{Text: text}).Matches, "%+q", text)
	}
}

// A customer's later jobs must not push the held one off the page.
func TestSearchHoldsFirst(t *testing.T) {
	log := memstore.New(nil)
	require.NoError(t, holds.Fill(t.Context(), log, 1))
	w := opstest.Open(t, log, intentlog.Target{Send: opstest.Lose})
	require.NoError(t, w.Resolve(t.Context(), opstest.Hold(t, w, "pay", []byte("Nordwind")), intentlog.Resolution{Verdict: intentlog.Confirm, By: "ada", Why: "there"}))
	found := run(t, log, search.Search{Text: "nordwind"})
	require.Equal(t, 2, found.Matches)
	require.Equal(t, "invoice-0", found.Rows[0].Timeline.ID)
}

func TestSmallAmountOnStatement(t *testing.T) {
	w := opstest.Open(t, memstore.New(nil), intentlog.Target{Send: opstest.Lose})
	opstest.Hold(t, w, "pay", []byte(`{"amount":99.9}`))
	for _, line := range []string{"03.01.2027 KARTE 99,90", "Jan 3 VISA 99.90 1,204.33"} {
		require.Len(t, run(t, w.Log(), search.Search{Text: line}).Near, 1, line)
	}
}

func TestBulk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := opstest.Open(t, memstore.New(nil), intentlog.Target{Send: opstest.Lose, BreakerThreshold: -1})
		begun := time.Now()
		for i := range 10 {
			hold := opstest.Hold(t, w, fmt.Sprint("pay-", i), nil)
			r := intentlog.Resolution{Verdict: intentlog.Confirm, By: "ada", Why: "checked"}
			switch {
			case i <= 4: // She looks at the first four one by one.
				time.Sleep(10 * time.Second)
			case i == 6:
				r.By = "omar"
			}
			require.NoError(t, w.Resolve(t.Context(), hold, r))
		}

		found := run(t, w.Log(), search.Search{Decided: begun})
		require.Len(t, found.Bulk, 1)
		require.Equal(t, 5, found.Bulk[0].N)
		require.Len(t, found.Rows, 4+3+1)

		s, err := search.Form{Decided: "1h", Since: found.Bulk[0].Since, Until: found.Bulk[0].Older}.Search(time.Now())
		require.NoError(t, err)
		s.Bulk = found.Bulk[0].Kind
		require.Len(t, run(t, w.Log(), s).Rows, 5)
	})
}
