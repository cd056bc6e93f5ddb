package provider

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/intentlog/intentlog/internal/httpbody"
	"github.com/intentlog/intentlog/receipt"
)

// SQS returns the contract for standard queues in Amazon SQS, which don't support idempotency keys.
// It has no default base URL: set Target.Base to your region's endpoint, such as
// https://sqs.eu-west-1.amazonaws.com, and Target.Auth to a function that [signs requests].
// Requests must use the JSON protocol, as current SDKs do. Without an SDK, set the intent's
// Content-Type to application/x-amz-json-1.0, and its X-Amz-Target header to the operation, such as
// AmazonSQS.SendMessage.
//
// An SDK's requests that get or list queues and their attributes have no effect and are not
// recorded. ReceiveMessage and DeleteMessage do have an effect, so consume messages with a separate
// client, or through Worker.Wrap without an ID. A batch that partly fails is held for manual review.
// A request to a queue that you may not use, or whose encryption key is unavailable, is held with
// [receipt.ReasonForbidden].
//
// Source: https://docs.aws.amazon.com/AWSSimpleQueueService/latest/APIReference/.
//
// [signs requests]: https://github.com/intentlog/intentlog/blob/main/docs/clients.md#signing-requests-for-aws
func SQS() receipt.Contract {
	return withKnownSuccess(receipt.Contract{
		Reference: "MessageId",
		HTTP: receipt.HTTP{
			KeyHeader:       "-",
			Check:           checkSQS,
			FromService:     hasHeader("X-Amzn-Requestid", ""),
			FromServiceHint: "an X-Amzn-RequestId header",
			ParseResponse:   parseSQSResponse,
			NoEffect: []string{
				sqsRequest + "GetQueueUrl", sqsRequest + "GetQueueAttributes", sqsRequest + "ListQueues", sqsRequest + "ListQueueTags",
				sqsRequest + "ListDeadLetterSourceQueues", sqsRequest + "ListMessageMoveTasks",
			},
			SignificantHeaders: []string{"X-Amz-Target"},
		},
	})
}

// sqsRequest is the pattern for a request to SQS, up to the name of the operation.
const sqsRequest = "POST /{path...} X-Amz-Target:AmazonSQS."

// kmsKeyErrors are about the encryption key of one queue or bucket. AWS spells each in two ways.
var kmsKeyErrors = []string{
	"KmsAccessDenied", "KmsDisabled", "KmsInvalidKeyUsage", "KmsInvalidState", "KmsNotFound",
	"KMS.AccessDenied", "KMS.Disabled", "KMS.InvalidKeyUsage", "KMS.InvalidState", "KMS.KMSInvalidState", "KMS.NotFound",
}

var sqsErrors = errorCodes{
	final: []string{
		"BatchEntryIdsNotDistinct", "BatchRequestTooLong", "EmptyBatchRequest", "InvalidAddress", "InvalidAttributeName",
		"InvalidAttributeValue", "InvalidBatchEntryId", "InvalidIdFormat", "InvalidMessageContents", "InvalidParameterCombination",
		"InvalidParameterValue", "MessageNotInflight", "MissingParameter", "MissingRequiredParameter", "QueueDoesNotExist",
		"QueueNameExists", "ReceiptHandleIsInvalid", "ResourceNotFound", "TooManyEntriesInBatchRequest", "UnsupportedOperation",
	},
	throttled: []string{"KmsThrottled", "KMS.Throttling", "OverLimit", "QueueDeletedRecently"},
	auth:      []string{"KmsOptInRequired"},
	access:    kmsKeyErrors,

	accessMessages: []string{"you do not have access", "Access to the resource", " on resource: "},
}

func checkSQS(r receipt.Request) error {
	if !matches(r, sqsRequest+"{operation}") {
		return errors.New("the SQS contracts cover only the JSON protocol; set the X-Amz-Target header, or upgrade the AWS SDK")
	}
	return nil
}

func parseSQSResponse(_ receipt.Request, resp receipt.Response) (*receipt.Receipt, error) {
	batch := decode[struct {
		Successful []json.RawMessage
		Failed     []struct{ Code string }
	}](resp.Body)
	if len(batch.Failed) == 0 {
		return nil, judgeAWSError(resp, sqsErrors)
	}

	allFailedWith := func(codes []string) bool {
		isOther := func(entry struct{ Code string }) bool { return !slices.Contains(codes, shortAWSCode(entry.Code)) }
		return len(batch.Successful) == 0 && !slices.ContainsFunc(batch.Failed, isOther)
	}
	switch text := "every entry in the batch failed: " + batch.Failed[0].Code; {
	case allFailedWith(sqsErrors.final):
		return nil, outcomef(receipt.ErrRejected, "%s", text)
	case allFailedWith(sqsErrors.access):
		return nil, forbidden(text)
	}

	total := len(batch.Failed) + len(batch.Successful)
	return nil, unclear("%d of %d entries in the batch failed: %s", len(batch.Failed), total, batch.Failed[0].Code)
}

// SQSFIFO returns the contract for FIFO queues in Amazon SQS. Set Target.Base and Target.Auth as
// for [SQS], whose other rules apply too.
//
// The MessageDeduplicationId of a SendMessage request must be the action's ID, JOB/NAME. SQS keeps
// it for 5 minutes, and recovery retries during the first four. A SendMessageBatch request that may
// have arrived is not retried.
//
// Source:
// https://docs.aws.amazon.com/AWSSimpleQueueService/latest/SQSDeveloperGuide/FIFO-key-terms.html.
func SQSFIFO() receipt.Contract {
	const send = sqsRequest + "SendMessage"

	c := SQS()
	c.Endpoints = []receipt.Endpoint{{Patterns: []string{send}, KeyTTL: 5 * time.Minute, Margin: time.Minute}}
	c.HTTP.Check = func(r receipt.Request) error {
		switch {
		case !matches(r, send):
			return checkSQS(r)
		case field(r.Intent.Payload, "MessageDeduplicationId") != r.Key:
			return fmt.Errorf("SQS deduplicates messages by MessageDeduplicationId; set it to %q", r.Key)
		}
		return checkKeyLength(r, 128)
	}
	return c
}

// SES returns the contract for the Amazon SES API v2, which supports neither idempotency keys nor a
// lookup. It has no default base URL: set Target.Base to your region's endpoint, such as
// https://email.eu-west-1.amazonaws.com, and Target.Auth to a function that
// [signs requests]. Paths must begin with /v2/email/.
//
// A receipt means that SES has accepted the email, not that it was delivered. While SES has
// suspended sending or the account, emails stay unsent and recovery keeps retrying them; set
// Intent.Expires on those that must not be sent late. An email with an unverified address or MAIL
// FROM domain is held with [receipt.ReasonForbidden]. A SendBulkEmail request with a failed entry
// needs manual review too. It is held as forbidden, whatever Target.InDoubt says, if every entry has
// an unverified address or the status ACCOUNT_*, CONFIGURATION_SET_SENDING_PAUSED or
// TRANSIENT_FAILURE.
//
// Source: https://docs.aws.amazon.com/ses/latest/APIReference-V2/API_SendEmail.html.
//
// [signs requests]: https://github.com/intentlog/intentlog/blob/main/docs/clients.md#signing-requests-for-aws
func SES() receipt.Contract {
	return withKnownSuccess(receipt.Contract{
		Reference: "MessageId",
		HTTP: receipt.HTTP{
			KeyHeader:       "-",
			Check:           checkSES,
			FromService:     hasHeader("X-Amzn-Requestid", ""),
			FromServiceHint: "an X-Amzn-RequestId header",
			ParseResponse:   parseSESResponse,
			NoEffect: []string{
				"POST /v2/email/metrics/batch", "POST /v2/email/templates/{name}/render", "POST /v2/email/contact-lists/{name}/contacts/list",
			},
		},
	})
}

var sesErrors = errorCodes{
	final:     []string{"AlreadyExists", "BadRequest", "MessageRejected", "NotFound", "Validation"},
	throttled: []string{"LimitExceeded", "SendingPaused"},
	auth:      []string{"AccountSuspended"},
	access:    []string{"MailFromDomainNotVerified"},

	accessMessages: []string{" on resource", sesUnverified},
}

// sesUnverified is in the message about an address. That may be the sender, whose emails would all
// be lost by a rejection, or one recipient in the sandbox.
const sesUnverified = "is not verified"

// sesBulkEntry is the result for one recipient of SendBulkEmail.
type sesBulkEntry struct{ Status, Error string }

// isBlocked reports whether the email was refused for a cause that can be fixed or will pass, so that
// it may still be wanted.
func (e sesBulkEntry) isBlocked() bool {
	switch e.Status {
	case "MAIL_FROM_DOMAIN_NOT_VERIFIED", "CONFIGURATION_SET_SENDING_PAUSED", "TRANSIENT_FAILURE":
		return true
	case "MESSAGE_REJECTED":
		return strings.Contains(e.Error, sesUnverified)
	}
	return strings.HasPrefix(e.Status, "ACCOUNT_")
}

var sesSuspendedMessages = []string{"Sending paused", "Sending suspended", "sending is disabled"}

func checkSES(r receipt.Request) error {
	if !strings.HasPrefix(r.Intent.Path, "/v2/email/") {
		return errors.New("provider.SES covers only paths that begin with /v2/email/; use the SES API v2 (sesv2 in the AWS SDK)")
	}
	return nil
}

func parseSESResponse(_ receipt.Request, resp receipt.Response) (*receipt.Receipt, error) {
	results := decode[struct{ BulkEmailEntryResults []sesBulkEntry }](resp.Body).BulkEmailEntryResults
	if len(results) > 0 && !slices.ContainsFunc(results, func(e sesBulkEntry) bool { return !e.isBlocked() }) {
		// The entry's Error is left out, because it may contain the recipient's address.
		return nil, forbidden(fmt.Sprintf("no email was sent: entry 1 of %d has the status %s", len(results), results[0].Status))
	}
	for i, entry := range results {
		if entry.Status != "SUCCESS" {
			return nil, unclear("entry %d of %d has the status %s", i+1, len(results), entry.Status)
		}
	}

	// SES uses MessageRejected for problems with the account too, and only its message shows which.
	err := judgeAWSError(resp, sesErrors)
	if message := httpbody.Message(resp.Body); errors.Is(err, receipt.ErrRejected) && containsAny(message, sesSuspendedMessages) {
		return nil, unprocessed(receipt.ReasonThrottled, message)
	}
	return nil, err
}

// S3 returns the contract for Amazon S3, which doesn't support idempotency keys. It has no default
// base URL: set Target.Base to the endpoint that your client uses, such as
// https://BUCKET.s3.eu-west-1.amazonaws.com, and Target.Auth to a function that
// [signs requests]. The whole request is recorded, so an object can be at most 1 MiB. The receipt's
// Reference is the ETag.
//
// The lookup finds the object of a PutObject request if one of its metadata values is the action's
// ID. Equal content is not enough, since another request may have written it. If nobody else writes
// or deletes your objects, you can set Repeatable on the contract instead.
//
// Sources: https://docs.aws.amazon.com/AmazonS3/latest/API/ErrorResponses.html and
// https://docs.aws.amazon.com/AmazonS3/latest/userguide/Welcome.html#ConsistencyModel.
//
// [signs requests]: https://github.com/intentlog/intentlog/blob/main/docs/clients.md#signing-requests-for-aws
func S3() receipt.Contract {
	return receipt.Contract{
		Lookup: lookUpS3,
		HTTP: receipt.HTTP{
			KeyHeader: "-",
			// Unlike hasHeader, this accepts HTML, because the lookup may read a stored web page.
			FromService:        func(resp receipt.Response) bool { return resp.Header.Get("X-Amz-Request-Id") != "" },
			FromServiceHint:    "an X-Amz-Request-Id header",
			ParseResponse:      parseS3Response,
			ObjectIsResponse:   alwaysResponse,
			NoEffect:           []string{"POST /{key...}?select"},
			SignificantHeaders: []string{"X-Amz-Copy-Source", "If-Match", "If-None-Match"},
			KeepHeaders: []string{
				"X-Amz-Server-Side-Encryption", "X-Amz-Checksum-Type", "X-Amz-Checksum-Crc32", "X-Amz-Checksum-Crc32c",
				"X-Amz-Checksum-Crc64nvme", "X-Amz-Checksum-Sha1", "X-Amz-Checksum-Sha256",
			},
		},
	}
}

// s3Errors omits NoSuchUpload, which may mean that the upload has already been completed.
var s3Errors = errorCodes{
	final: []string{
		"AccessControlListNotSupported", "BadDigest", "BucketAlreadyExists", "BucketAlreadyOwnedByYou", "BucketNotEmpty",
		"EntityTooLarge", "EntityTooSmall", "InvalidArgument", "InvalidBucketName", "InvalidDigest", "InvalidPart",
		"InvalidPartOrder", "InvalidRequest", "InvalidStorageClass", "InvalidTag", "InvalidURI", "InvalidWriteOffset",
		"KeyTooLongError", "MalformedACLError", "MalformedPolicy", "MalformedXML", "MetadataTooLarge", "NoSuchBucket",
		"NoSuchKey", "NoSuchVersion", "PreconditionFailed", "TooManyParts",
	},
	throttled: []string{"ConditionalRequestConflict", "KMS.Throttling", "OperationAborted", "SlowDown"},
	access:    kmsKeyErrors,

	authMessages: []string{"authorization mechanism", "Authorization header", "Authorization Type", "Signature Version"},
}

func parseS3Response(r receipt.Request, resp receipt.Response) (*receipt.Receipt, error) {
	// For these requests, S3 sends the status 200 right away, and the result when it has finished.
	hasLateResult := matches(r, "PUT /{key...} X-Amz-Copy-Source:{source}", "POST /{key...}?uploadId")

	switch {
	case isHTML(resp):
		// A gateway may serve its error pages from S3, with S3's headers.
		return nil, outcomef(receipt.ReasonUnexpectedResponse, "status %d with an HTML page", resp.StatusCode)
	case !isSuccess(resp):
		return nil, judgeAWSError(resp, s3Errors)
	case bytes.Contains(resp.Body, []byte("<Error>")): // from a copy, a multipart upload or a batch
		return nil, unclear("status %d with an error in the body", resp.StatusCode)
	case hasLateResult && !bytes.Contains(resp.Body, []byte("Result>")):
		return nil, outcomef(receipt.ReasonTransport, "status %d without a result in the body", resp.StatusCode)
	}
	return &receipt.Receipt{Reference: resp.Header.Get("Etag")}, nil
}

func lookUpS3(ctx context.Context, r receipt.Request) (*receipt.Receipt, error) {
	var metadata string
	for name, values := range r.Intent.Header {
		if strings.HasPrefix(strings.ToLower(name), "x-amz-meta-") && slices.Contains(values, r.Intent.Action) {
			metadata = name
		}
	}

	path, query, _ := strings.Cut(r.Intent.Path, "?")
	isPutObject := matches(r, "PUT /{key...}") && (query == "" || query == "x-id=PutObject")
	if !isPutObject || metadata == "" || r.Intent.Header.Get("X-Amz-Copy-Source") != "" {
		return nil, receipt.ReasonNoLookup
	}

	resp, err := r.Get(ctx, path)
	switch {
	case resp.StatusCode == http.StatusNotFound:
		// The object may have been written and then deleted.
		return nil, receipt.ReasonNoLookup
	case resp.StatusCode == http.StatusBadRequest && !errors.Is(judgeAWSError(resp, s3Errors), receipt.ErrUnprocessed):
		// Get sends the recorded headers, and S3 refuses some of them on a GET, such as those for
		// encryption.
		return nil, receipt.ReasonNoLookup
	case err != nil:
		return nil, err
	case resp.Header.Get(metadata) != r.Intent.Action:
		// Another request has written the object, either before or after ours.
		return nil, receipt.ReasonNoLookup
	}

	etag := resp.Header.Get("Etag")
	put := receipt.Response{StatusCode: http.StatusOK, Header: http.Header{"Etag": {etag}}}
	return &receipt.Receipt{Reference: etag, Key: r.Key, Response: put}, nil
}

// commonAWSErrors are the codes that any AWS service may return.
var commonAWSErrors = errorCodes{
	throttled: []string{"RequestThrottled", "Throttling"},
	auth: []string{
		"ExpiredToken", "InvalidAccessKeyId", "InvalidClientTokenId", "InvalidSignature", "InvalidToken", "RequestExpired",
		"RequestTimeTooSkewed", "SignatureDoesNotMatch", "TokenRefreshRequired", "UnrecognizedClient",
	},
}

// judgeAWSError returns what an error response from AWS proves, or nil if its code isn't listed.
func judgeAWSError(resp receipt.Response, codes errorCodes) error {
	if isSuccess(resp) {
		return nil
	}

	var xmlError struct{ Code string }
	_ = xml.Unmarshal(resp.Body, &xmlError) // only S3 uses XML
	code := shortAWSCode(cmp.Or(resp.Header.Get("X-Amzn-Errortype"), field(resp.Body, "__type"), xmlError.Code))

	if code == "RequestTimeout" { // the body didn't arrive in time
		return unprocessed(receipt.ReasonTransport, code)
	}
	return cmp.Or(codes.judge(resp, code), commonAWSErrors.judge(resp, code))
}

// shortAWSCode reduces an error code from its longest form, namespace#CodeException:URL, to Code.
func shortAWSCode(code string) string {
	code, _, _ = strings.Cut(code, ":")
	code = code[strings.LastIndexByte(code, '#')+1:]
	return strings.TrimSuffix(code, "Exception")
}
