package main

import "connectrpc.com/connect"

// clients lists the SDKs under test.
func clients() []client {
	return []client{
		stripeClient(), paypalClient(), resendClient(), mailgunClient(), githubClient(), slackClient(), twilioClient(), sendgridClient(), openaiClient(), anthropicClient(),
		plainClient(), restyClient(), retryableClient(), oauth2Client(), otelAboveClient(), otelBelowClient(), graphqlClient(), elasticClient(),
		s3Client(), sqsClient(false), sqsClient(true), connectClient("connect"), connectClient("connect by gRPC", connect.WithGRPC()),
		githubAppClient(true), githubAppClient(false), roleClient(), slackUploadClient(), discordClient(), calendarClient(), firebaseClient(),
		kubeClient(), pagerdutyClient(), influxClient(),
	}
}
