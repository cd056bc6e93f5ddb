// Command mcp is a Model Context Protocol server with tools that charge a card and send
// an email. If it is killed during a tool call and the model repeats that call, the effect isn't
// repeated. The file to copy is durable.go.
//
//	mcp -log /var/lib/mcp/intents.db -chat desk-7 -payments https://pay.example -mail https://mail.example
package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"github.com/intentlog/intentlog"
	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
	"github.com/intentlog/intentlog/store/sqlitestore"
	"github.com/intentlog/intentlog/worker"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:])
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "mcp:", err)
		os.Exit(1)
	}
}

// Charge and Email are the arguments of the tools.
type (
	Charge struct {
		Order  string `json:"order" jsonschema:"the ID of the order to pay for"`
		Amount int    `json:"amount" jsonschema:"the amount in cents"`
	}
	Email struct {
		To   string `json:"to" jsonschema:"the email address of the recipient"`
		Text string `json:"text" jsonschema:"the body of the email"`
	}
)

func run(ctx context.Context, args []string) error {
	flags := flag.NewFlagSet("mcp", flag.ContinueOnError)
	file := flags.String("log", os.Getenv("INTENTLOG_LOG"), "absolute path of the SQLite `file` for the log")
	chat := flags.String("chat", "chat", "the `name` of the conversation; use the same one after a restart")
	payments := flags.String("payments", "", "the `URL` of the payment service")
	mail := flags.String("mail", "", "the `URL` of the email service")
	if err := flags.Parse(args); err != nil {
		return err
	}

	log, err := sqlitestore.Open(ctx, *file, nil)
	if err != nil {
		return err
	}
	defer log.Close()

	w, err := worker.Open(ctx, log, &worker.Options{
		WorkerID: "mcp",
		Targets: intentlog.Targets{
			"payments": {Base: *payments, Contract: receipt.Contract{KeyTTL: 24 * time.Hour, HTTP: receipt.HTTP{FinalStatuses: []int{400, 402}}}},
			// The mail service has no idempotency keys and no lookup.
			"mail": {Base: *mail, Contract: receipt.Contract{HTTP: receipt.HTTP{FinalStatuses: []int{400}}}},
		},
		Logger: slog.Default(),
		OnHold: func(ctx context.Context, holds []intentlog.Hold) { // in production, alert an operator
			for _, h := range holds {
				slog.ErrorContext(ctx, "action is held", "hold", h)
			}
		},
	})
	if err != nil {
		return err
	}
	defer w.Close()

	ctx, stop := context.WithCancel(ctx)
	defer stop()

	go w.Run(ctx)

	server := mcp.NewServer(&mcp.Implementation{Name: "shop", Version: "1.0.0"}, nil)
	server.AddReceivingMiddleware(Durable(w, func(*mcp.CallToolRequest) string { return *chat }, map[string]intent.Pattern{
		"charge":    intent.Match("payments", "POST /charges"),
		"send_mail": intent.Match("mail", "POST /messages"),
	}))
	mcp.AddTool(server, &mcp.Tool{Name: "charge", Description: "charges the customer's card"}, post[Charge](w.Client(), *payments+"/charges"))
	mcp.AddTool(server, &mcp.Tool{Name: "send_mail", Description: "sends an email"}, post[Email](w.Client(), *mail+"/messages"))
	if err := server.Run(ctx, &mcp.StdioTransport{}); !errors.Is(err, io.EOF) && ctx.Err() == nil {
		return err
	}
	return nil
}

// post returns an ordinary tool handler, which knows nothing about intentlog.
func post[In any](client *http.Client, url string) mcp.ToolHandlerFor[In, any] {
	return func(ctx context.Context, _ *mcp.CallToolRequest, in In) (*mcp.CallToolResult, any, error) {
		body, err := json.Marshal(in)
		if err != nil {
			return nil, nil, err
		}
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
		if err != nil {
			return nil, nil, err
		}
		req.Header.Set("Content-Type", "application/json")
		resp, err := client.Do(req)
		if err != nil {
			return nil, nil, err
		}
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		if err != nil {
			return nil, nil, err
		}
		if resp.StatusCode > 299 {
			return nil, nil, fmt.Errorf("%s: %s", resp.Status, text)
		}
		return &mcp.CallToolResult{Content: []mcp.Content{&mcp.TextContent{Text: "Done. " + string(text)}}}, nil, nil
	}
}
