package main

import (
	"bytes"
	"fmt"
	"html"
	"strings"
)

// The layout of the chart, in pixels.
const (
	chartWidth = 760
	barsLeft   = 250
	barsWidth  = 390
	rowHeight  = 24
)

// bar is a row of the chart.
type bar struct {
	system string
	value  float64
	tail   float64 // drawn as a lighter extension, if it is greater than value
	label  string
}

// chart is an SVG image that grows downward.
type chart struct {
	body   bytes.Buffer
	height int
}

// drawChart returns an SVG image of the added latency and the throughput, as medians of the runs.
func drawChart(s measurements) []byte {
	var latencies, rates []bar
	medians, p99s := s.addedLatency()
	for i, f := range medians {
		p99 := p99s[i].Median
		latencies = append(latencies, bar{f.Of, f.Median, p99, fmt.Sprintf("%.1f / %.1f ms", f.Median, p99)})
	}
	for _, f := range s.rates() {
		rates = append(rates, bar{f.Of, f.Median, 0, fmt.Sprintf("%.0f", f.Median)})
	}

	var c chart
	c.panel("Latency added to a 50 ms call", "median / 99th percentile, 16 callers; shorter is better", latencies)
	c.panel("Calls per second", "64 callers, a service that responds at once; longer is better", rates)

	return fmt.Appendf(nil, `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 %[1]d %[2]d" width="%[1]d" height="%[2]d" font-family="system-ui, sans-serif" font-size="13" fill="#1f2328">
<title>Latency and throughput of intentlog and its alternatives</title>
<rect width="100%%" height="100%%" fill="#fff"/>
%[3]s</svg>
`, chartWidth, c.height+16, c.body.Bytes())
}

// panel adds a heading and bars on a linear scale from zero.
func (c *chart) panel(title, note string, bars []bar) {
	c.height += 32
	fmt.Fprintf(&c.body, `<text x="16" y="%d"><tspan font-size="15" font-weight="600">%s</tspan><tspan dx="10" fill="#59636e">%s</tspan></text>`+"\n", c.height, title, note)
	c.height += 12

	var longest float64
	for _, b := range bars {
		longest = max(longest, b.value, b.tail)
	}

	for _, b := range bars {
		color := "#8c959f"
		if strings.HasPrefix(b.system, "intentlog") {
			color = "#0969da"
		}
		solid := barsWidth * max(b.value, 0) / longest
		whole := max(solid, barsWidth*b.tail/longest)

		fmt.Fprintf(&c.body, `<text x="%d" y="%d" text-anchor="end">%s</text>`+"\n", barsLeft-10, c.height+14, html.EscapeString(b.system))
		fmt.Fprintf(&c.body, `<rect x="%d" y="%d" width="%.1f" height="18" fill="%s" opacity="0.3"/>`+"\n", barsLeft, c.height, whole, color)
		fmt.Fprintf(&c.body, `<rect x="%d" y="%d" width="%.1f" height="18" fill="%s"/>`+"\n", barsLeft, c.height, solid, color)
		fmt.Fprintf(&c.body, `<text x="%.1f" y="%d">%s</text>`+"\n", barsLeft+whole+8, c.height+14, b.label)
		c.height += rowHeight
	}
}
