package worker_test

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"net"
	"net/smtp"
	"net/textproto"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

// This example sends email over SMTP. A server accepts a message with its reply to the final dot,
// so a failure before that dot proves that nothing was sent. After it, only the reply can tell.
//
// SMTP has no idempotency keys and no lookup, so if Send simply returned the error of
// smtp.SendMail, every failure would need manual review. Here, only a missing reply to the final
// dot does. To avoid that review too, set Target.InDoubt and Intent.Expires.
//
// Some providers also answer 5xx while your account is suspended, which would reject every waiting
// email. If yours does, recognize its message in byReply, and return ErrUnprocessed for it.
func Example_smtp() {
	ctx := context.Background()
	intents, err := sqlitestore.Open(ctx, "/var/lib/shop/intents.db", nil)
	if err != nil {
		log.Fatal(err)
	}
	defer intents.Close()
	target := smtpTarget(new(tls.Dialer).DialContext, "mail.example:465", smtp.PlainAuth("", "shop", "secret", "mail.example"))
	w, err := worker.Open(ctx, intents, &worker.Options{
		Targets: intentlog.Targets{"mail": target},
		Logger:  slog.Default(),
		OnHold: func(ctx context.Context, holds []intentlog.Hold) { // In production, alert an operator.
			for _, h := range holds {
				slog.ErrorContext(ctx, "email is held", "hold", h)
			}
		},
	})
	if err != nil {
		log.Fatal(err)
	}
	defer w.Close()
	go w.Run(ctx)

	_, err = w.Do(ctx, "order-1729", "thanks", mail("shop@example.org", "ada@example.org", "Subject: Thank you\r\n\r\nYour order is paid.\r\n"))
	if err != nil { // slog omits the server's reply, which may quote the address.
		slog.ErrorContext(ctx, "email not confirmed", "error", err)
	}
}

// mail returns the intent of an email to a single recipient. With several recipients, the server
// could refuse only some of them.
func mail(from, to, message string) intent.Intent {
	return intent.Intent{Target: "mail", Payload: []byte(message)}.WithHeader("From", from).WithHeader("To", to)
}

func smtpTarget(dial func(ctx context.Context, network, address string) (net.Conn, error), address string, auth smtp.Auth) intentlog.Target {
	return intentlog.Target{
		MaxSends: 1, // a server that says "later" means minutes, so leave the retry to Worker.Run
		Send: func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
			conn, err := dial(ctx, "tcp", address)
			if err != nil {
				return nil, unsent(receipt.ReasonUnreachable, err)
			}
			defer conn.Close()
			defer context.AfterFunc(ctx, func() { conn.Close() })() // net/smtp takes no context
			host, _, _ := net.SplitHostPort(address)
			return nil, sendMail(conn, host, auth, r.Intent)
		},
	}
}

func sendMail(conn net.Conn, host string, auth smtp.Auth, in intent.Intent) error {
	// Up to the login, even a 5xx is about the server or the account, and not about this mail.
	c, err := smtp.NewClient(conn, host)
	if err != nil {
		return unsent(receipt.ReasonTransport, err)
	}
	if err := c.Auth(auth); err != nil {
		return unsent(receipt.ReasonAuth, err)
	}
	if err := c.Mail(in.Header.Get("From")); err != nil {
		return byReply(err, unsent(receipt.ReasonTransport, err))
	}
	if err := c.Rcpt(in.Header.Get("To")); err != nil {
		return byReply(err, unsent(receipt.ReasonTransport, err))
	}
	data, err := c.Data()
	if err != nil {
		return byReply(err, unsent(receipt.ReasonTransport, err))
	}
	if _, err := data.Write(in.Payload); err != nil {
		return unsent(receipt.ReasonTransport, err)
	}
	if err := data.Close(); err != nil { // this sends the final dot
		return byReply(err, err) // without a reply, the outcome is unknown
	}
	_ = c.Quit() // the server has the mail, whatever happens now
	return nil
}

// byReply returns what the server's refusal in err proves, or otherwise if err is no refusal.
func byReply(err, otherwise error) error {
	reply, ok := errors.AsType[*textproto.Error](err)
	switch {
	case ok && reply.Code/100 == 4:
		return unsent(receipt.ReasonThrottled, err)
	case ok && reply.Code/100 == 5:
		return fmt.Errorf("%w: %w", receipt.ErrRejected, err)
	}
	return otherwise
}

func unsent(reason receipt.Reason, err error) error {
	return fmt.Errorf("%w (%w): %w", receipt.ErrUnprocessed, reason, err)
}
