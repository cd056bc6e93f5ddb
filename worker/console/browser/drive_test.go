package browser

import (
	"context"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	_ "github.com/intentlog/intentlog/internal/test/quiet"
	"github.com/intentlog/intentlog/internal/test/testenv"
)

// open starts a browser with one tab, for as long as the test runs.
func open(t *testing.T) context.Context {
	path := ""
	testenv.Feature(t, testenv.Chromium, func() (err error) {
		for _, name := range []string{"chromium", "chromium-browser", "google-chrome"} {
			path, err = exec.LookPath(name)
			if err == nil {
				return nil
			}
		}
		return err
	})
	flags := append(slices.Clone(chromedp.DefaultExecAllocatorOptions[:]), chromedp.ExecPath(path), chromedp.NoSandbox, chromedp.Flag("disable-lcd-text", true), chromedp.WSURLReadTimeout(patience))
	ctx, stop := chromedp.NewExecAllocator(t.Context(), flags...)
	t.Cleanup(stop)
	return tab(t, ctx)
}

// tab opens one more tab of a browser.
func tab(t *testing.T, ctx context.Context) context.Context {
	ctx, stop := chromedp.NewContext(ctx)
	t.Cleanup(stop)
	require.NoError(t, chromedp.Do(ctx)) // it lives as long as this context
	return ctx
}

const patience = 2 * time.Minute

func do(t *testing.T, ctx context.Context, steps ...chromedp.Action[chromedp.Void]) {
	t.Helper()
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	require.NoError(t, chromedp.Do(ctx, steps...))
}

// eval returns the result of a script.
func eval[T any](t *testing.T, ctx context.Context, script string) T {
	t.Helper()
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	out, err := chromedp.Run(ctx, chromedp.Evaluate[T](script))
	require.NoError(t, err)
	return out
}

// submit presses a button, waits for the page that follows, and returns its status. RunResponse
// would return too early, when a list saves its ticks in the tab's history.
func submit(t *testing.T, ctx context.Context, button string) (status int64) {
	t.Helper()
	do(t, ctx, chromedp.Evaluate[chromedp.Void](`window.isOld = true`), chromedp.Click(chromedp.CSS(button)))

	const loaded = `window.isOld || document.readyState != "complete" ? 0 : performance.getEntriesByType("navigation")[0].responseStatus`
	require.Eventually(t, func() bool {
		status, _ = chromedp.Run(ctx, chromedp.Evaluate[int64](loaded)) // It fails between two pages.
		return status != 0
	}, patience, 20*time.Millisecond)
	return status
}

func set(t *testing.T, ctx context.Context, p emulation.SetEmulatedMediaParams) {
	t.Helper()
	_, err := chromedp.Call(ctx, emulation.SetEmulatedMedia, p)
	require.NoError(t, err)
}

// theme makes the browser one that prefers light or dark.
func theme(t *testing.T, ctx context.Context, name string) {
	t.Helper()
	set(t, ctx, emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: name}}})
}

// picture saves a screenshot: see the package comment.
func picture(t *testing.T, ctx context.Context, name string) {
	t.Helper()
	if flag.Lookup("test.artifacts").Value.String() != "true" {
		return // it would be deleted unseen
	}
	png, err := chromedp.Run(ctx, chromedp.FullScreenshot(100))
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(t.ArtifactDir(), name+".png"), png, 0o644))
}

// complaints collects the messages in a tab's JavaScript console.
type complaints struct {
	mu  sync.Mutex
	all []string
}

func listen(ctx context.Context) *complaints {
	c := &complaints{}
	messages := chromedp.Console(ctx)
	go func() {
		for m, err := range messages {
			if err != nil {
				return
			}
			c.mu.Lock()
			c.all = append(c.all, m.Text)
			c.mu.Unlock()
		}
	}()
	return c
}

func (c *complaints) take() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := c.all
	c.all = nil
	return all
}
