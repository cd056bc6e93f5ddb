package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/intentlog/intentlog/worker"
)

// This file is the worker that you already have. Only the two calls of worker.WithID are new, and
// they do nothing until the client is wrapped.

// An Order is a message from the queue.
type Order struct{ ID, Customer string }

// A Ticket is a case at the help desk. The desk assigns its ID.
type Ticket struct {
	ID      int    `json:"id,omitzero"`
	Order   string `json:"order"`
	Subject string `json:"subject"`
}

// A Comment is a note on a ticket.
type Comment struct {
	ID    int    `json:"id,omitzero"`
	Order string `json:"order"`
	Text  string `json:"text"`
}

// handle processes one message. After an error, the queue delivers it again.
func handle(ctx context.Context, desk *Client, order Order) error {
	request := Ticket{Order: order.ID, Subject: "Parcel is late"}
	ticket, err := desk.CreateTicket(worker.WithID(ctx, order.ID+"/ticket"), request)
	if err != nil {
		return err
	}

	comment := Comment{Order: order.ID, Text: "Please call " + order.Customer}
	return desk.AddComment(worker.WithID(ctx, order.ID+"/comment"), ticket.ID, comment)
}

// Client is a client for the help desk's API, which has no idempotency keys.
type Client struct {
	URL, Token string
	HTTP       *http.Client
}

// StatusError is a response with a status other than 2xx.
type StatusError struct{ Status int }

func (e *StatusError) Error() string { return fmt.Sprintf("the help desk answered %d", e.Status) }

// CreateTicket files a ticket, and returns it with its ID.
func (c *Client) CreateTicket(ctx context.Context, request Ticket) (Ticket, error) {
	var created Ticket
	err := c.post(ctx, "/tickets", request, &created)
	return created, err
}

// AddComment adds a comment to a ticket.
func (c *Client) AddComment(ctx context.Context, ticket int, comment Comment) error {
	return c.post(ctx, fmt.Sprintf("/tickets/%d/comments", ticket), comment, &comment)
}

func (c *Client) post(ctx context.Context, path string, request, result any) error {
	body, err := json.Marshal(request)
	if err != nil {
		return err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.URL+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+c.Token)
	req.Header.Set("Content-Type", "application/json")

	resp, err := c.HTTP.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	if resp.StatusCode/100 != 2 {
		return &StatusError{resp.StatusCode}
	}
	return json.NewDecoder(resp.Body).Decode(result)
}
