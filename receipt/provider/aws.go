package provider

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/intentlog/intentlog/intent"
	"github.com/intentlog/intentlog/receipt"
)

// SQS returns the contract of standard Amazon SQS queues, which have no idempotency
// keys. Only requests that send messages are recorded. Set Base to the URL of the
// region or the queue, and Target.Auth to sign retries after a crash. A batch that
// partly fails is held for an operator, so send messages that may fail one by one.
//
// https://docs.aws.amazon.com/AWSSimpleQueueService/latest/APIReference/API_SendMessage.html
func SQS() receipt.Contract {
	return receipt.Contract{HTTP: receipt.HTTP{
		KeyHeader: "-", SignificantHeaders: []string{"X-Amz-Target"}, FinalStatuses: []int{400, 404},
		IsQuery: func(in intent.Intent) bool {
			target := in.Header.Get("X-Amz-Target")
			return target != "" && !strings.HasPrefix(target, "AmazonSQS.SendMessage")
		},
		ParseResponse: referenceAt("MessageId", refusedBySQS),
	}}
}

func refusedBySQS(a receipt.Response) error {
	if kind := text(a.Body, "__type"); a.Code == 400 && strings.Contains(kind, "Throttl") {
		return throttled(kind)
	}
	var batch struct {
		Successful []json.RawMessage
		Failed     []struct {
			Code        string
			SenderFault bool
		}
	}
	if a.Code != 200 || json.Unmarshal(a.Body, &batch) != nil || len(batch.Failed) == 0 {
		return nil
	}
	code := batch.Failed[0].Code
	invalid, busy := true, true // all messages; an internal error proves nothing
	for _, f := range batch.Failed {
		later := strings.Contains(f.Code, "Throttl") || f.Code == "ServiceUnavailable"
		invalid, busy = invalid && f.SenderFault && !later, busy && later
	}
	switch {
	case len(batch.Successful) > 0 || !invalid && !busy:
		return fmt.Errorf("%w: %d of %d messages of the batch failed: %s",
			receipt.ReasonUnclearRefusal, len(batch.Failed), len(batch.Failed)+len(batch.Successful), code)
	case invalid:
		return fmt.Errorf("%w: the whole batch failed: %s", receipt.ErrRejected, code)
	}
	return throttled(code)
}

// FIFO returns the contract of Amazon SQS FIFO queues. They deduplicate for 5 minutes
// by the MessageDeduplicationId, which must be the action's ID.
//
// https://docs.aws.amazon.com/AWSSimpleQueueService/latest/SQSDeveloperGuide/FIFO-key-terms.html
func FIFO() receipt.Contract {
	c := SQS()
	c.KeyTTL, c.Margin = 5*time.Minute, time.Minute
	c.HTTP.Check = inBody("MessageDeduplicationId", 128)
	return c
}

// S3 returns the contract of Amazon S3, for objects of up to 1 MiB. S3 has no
// idempotency keys. The lookup reads the object, which is strongly consistent. Set Base
// to the URL of the region or the bucket, and Target.Auth to sign retries after a
// crash. A SlowDown error means that the request was not processed.
//
// https://docs.aws.amazon.com/AmazonS3/latest/userguide/Welcome.html#ConsistencyModel,
// https://docs.aws.amazon.com/AmazonS3/latest/API/ErrorResponses.html
func S3() receipt.Contract {
	return receipt.Contract{
		Lookup: func(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
			path, query, _ := strings.Cut(r.Intent.Path, "?")
			if r.Intent.Method != http.MethodPut || query != "" && query != "x-id=PutObject" {
				return nil, receipt.ReasonNoLookup
			}
			a, err := r.Get(ctx, path)
			switch {
			case a.Code == http.StatusNotFound && bytes.Contains(a.Body, []byte("NoSuchKey")):
				return nil, receipt.ErrAbsent
			case err != nil:
				return nil, err
			case !bytes.Equal(a.Body, content(r.Intent)):
				return nil, receipt.ReasonNoLookup // another request wrote it, earlier or later
			}
			return &receipt.Receipt{
				Reference: a.Header.Get("Etag"), Key: r.Key,
				Response: receipt.Response{Code: http.StatusOK, Header: http.Header{"Etag": a.Header["Etag"]}},
			}, nil
		},
		HTTP: receipt.HTTP{
			KeyHeader: "-", FinalStatuses: []int{400, 404, 412}, SignificantHeaders: []string{"X-Amz-Copy-Source"},
			KeepHeaders: []string{
				"X-Amz-Server-Side-Encryption", "X-Amz-Checksum-Type", "X-Amz-Checksum-Crc32", "X-Amz-Checksum-Crc32c",
				"X-Amz-Checksum-Crc64nvme", "X-Amz-Checksum-Sha1", "X-Amz-Checksum-Sha256",
			},
			ParseResponse: func(_ receipt.Request, a receipt.Response) (*receipt.Receipt, error) {
				switch {
				case a.Code == 503 && bytes.Contains(a.Body, []byte("<Code>SlowDown</Code>")):
					return nil, throttled("SlowDown")
				case a.Code < 200 || a.Code > 299:
					return nil, nil
				case bytes.Contains(a.Body, []byte("<Error>")): // of a copy, a multipart upload or a batch
					return nil, fmt.Errorf("%w: status %d with an error in its body", receipt.ReasonUnclearRefusal, a.Code)
				}
				return &receipt.Receipt{Reference: a.Header.Get("Etag")}, nil
			},
		},
	}
}

// content returns the object that a request writes, without chunk framing and checksums.
func content(in intent.Intent) []byte {
	if !strings.Contains(in.Header.Get("Content-Encoding"), "aws-chunked") {
		return in.Payload
	}
	var plain []byte
	for rest := in.Payload; ; {
		line, behind, _ := bytes.Cut(rest, []byte("\r\n"))
		size, _, _ := bytes.Cut(line, []byte(";"))
		n, err := strconv.ParseUint(string(size), 16, 31)
		if err != nil || n == 0 || int(n)+2 > len(behind) {
			return plain
		}
		plain, rest = append(plain, behind[:n]...), behind[n+2:]
	}
}
