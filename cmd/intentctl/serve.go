package main

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"errors"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/intentlog/intentlog/recovery/console"
)

// serve serves the console until it is interrupted. Access requires the key in the
// printed URL, because other local users can connect to the port, and other sites
// can make a browser do so.
func serve(ctx context.Context, c *call) (err error) {
	d, err := c.session(ctx, false)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, d.log.Close()) }()
	l, err := net.Listen("tcp", c.addr)
	if err != nil {
		return err
	}
	key := rand.Text()
	handler := console.Handler(d, &console.Options{User: func(*http.Request) string { return c.by }, HidePayloads: c.hide, Name: c.name()})
	s := &http.Server{Handler: locked(handler, key), ReadHeaderTimeout: 10 * time.Second}
	drained := make(chan struct{})
	go func() {
		defer close(drained)
		<-ctx.Done()
		last, cancel := context.WithTimeout(context.WithoutCancel(ctx), 3*time.Second)
		defer cancel()
		s.Shutdown(last)
	}()
	fmt.Fprintf(c.out, "http://%s/?key=%s\n", l.Addr(), key)
	if c.by == "" {
		fmt.Fprintln(c.err, "The page is read-only. To make decisions, add -by and your name.")
	}
	if err := s.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	<-drained // a decision that is being saved needs the log
	return nil
}

// locked admits only browsers that have presented the key in a URL.
func locked(next http.Handler, key string) http.Handler {
	cookie := "intentctl-" + rand.Text()[:6] // a browser shares cookies among all ports of a host
	same := func(s string) bool { return subtle.ConstantTimeCompare([]byte(s), []byte(key)) == 1 }
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if same(r.URL.Query().Get("key")) {
			http.SetCookie(w, &http.Cookie{Name: cookie, Value: key, Path: "/", HttpOnly: true, SameSite: http.SameSiteStrictMode})
			w.Header().Set("Referrer-Policy", "no-referrer")
			w.Header().Set("Location", "/")
			w.WriteHeader(http.StatusSeeOther)
			return
		}
		if has, err := r.Cookie(cookie); err != nil || !same(has.Value) {
			http.Error(w, "Open the address that intentctl has printed.", http.StatusForbidden)
			return
		}
		next.ServeHTTP(w, r)
	})
}
