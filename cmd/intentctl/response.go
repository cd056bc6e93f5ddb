package main

import (
	"github.com/spf13/cobra"

	"github.com/intentlog/intentlog/internal/ops/rulings"
)

// responseHelp is part of the help of the commands that take --response.
const responseHelp = `If the program made the request through a wrapped client or an SDK, it needs the service's response
whenever it repeats the call. If that was lost, supply it with --response, for one request at a time.
Paste the service's whole object. The service's own response is never replaced.`

func registerResponse(cmd *cobra.Command, r *rulings.Ruling) {
	cmd.Flags().StringVar(&r.Response, "response", "", "the `JSON` that the service would have answered; the program gets it when it repeats the call")
	cmd.Flags().StringVar(&r.Status, "status", "", "the HTTP status `N` of --response, from 200 to 299 (default 200)")
}

// checkResponse returns an error unless the flags of a confirmation have a valid response, or none.
func checkResponse(cmd *cobra.Command, r rulings.Ruling) error {
	if cmd.Flags().Changed("status") && !cmd.Flags().Changed("response") {
		return usageErrorf("--status needs --response; if the program reads no body, add --response '{}'")
	}

	if _, invalid := r.Supplied(); invalid != nil {
		return usageErrorf("invalid --%s: %w", invalid.Field, invalid)
	}
	return nil
}
