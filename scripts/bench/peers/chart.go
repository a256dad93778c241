package main

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
)

// chartPanel shows one row of the tables, on a scale of its own that starts at zero.
type chartPanel struct{ label, title, detail string }

const (
	rateDetail    = "Records per second; more is better"
	latencyDetail = "Milliseconds from end to end, p50; less is better"

	panelWidth, panelHeight, barWidth, chartMargin = 440, 155, 240, 20
)

var chartPanels = []chartPanel{
	{keyedDefaultLabel, "Fast disk, 100 partitions", rateDetail},
	{keyedRateLabel + ", end to end, p50", "Fast disk, 5,000 records/s", latencyDetail},
	{narrowLabel, "Volumes of 600 IOPS, 100 partitions", rateDetail},
	{wideLabel, "Volumes of 600 IOPS, 1,000 partitions", rateDetail},
	{lightLabel + ", p50", "Volumes of 600 IOPS, 500 records/s", latencyDetail},
	{besideLabel + ", p50", "Volumes of 600 IOPS, 500 records/s beside a replay", latencyDetail},
}

var chartBars = []struct{ column, name, colour string }{
	{ourName, "Flotilla", "#0b63ce"}, {kafkaName, "Kafka by default", "#e08a1e"},
	{syncedName, syncedName, "#8a4f0a"}, {floorName, "Baseline", "#c3c9d1"},
}

func chartOfFiles(path string, files []string) error {
	var tables []byte
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		tables = append(tables, text...)
	}
	return writeChart(path, string(tables))
}

// writeChart draws the panels whose rows the tables have.
func writeChart(path, tables string) error {
	rows := parseMedians(tables)
	var b strings.Builder
	n := 0
	for _, p := range chartPanels {
		if values := rows[p.label]; len(values) > 0 {
			p.draw(&b, chartMargin+n%2*panelWidth, chartMargin+n/2*panelHeight, values)
			n++
		}
	}
	if n == 0 {
		return errors.New("the tables have no row of the chart")
	}
	width, height := chartMargin+2*panelWidth, 2*chartMargin+(n+1)/2*panelHeight+8
	return os.WriteFile(path, fmt.Appendf(nil, `<svg xmlns="http://www.w3.org/2000/svg" width="%[1]d" height="%[2]d"
 viewBox="0 0 %[1]d %[2]d" role="img" font-family="Helvetica, Arial, sans-serif" font-size="13" fill="#1f2328">
<title>Flotilla beside Kafka and the baseline under the keyed load</title>
<rect width="100%%" height="100%%" rx="6" fill="#fff"/>
%[3]s<text x="%[4]d" y="%[5]d" font-size="12" fill="#59636e">Keyed records of 1 KiB, three replicas. Flotilla syncs
 every write, and Kafka by default does not. The baseline has no broker.</text>
</svg>
`, width, height, b.String(), chartMargin, height-chartMargin), 0o644)
}

func (p chartPanel) draw(b *strings.Builder, left, top int, values map[string]float64) {
	fmt.Fprintf(b, `<g transform="translate(%d %d)">
<text y="12" font-weight="bold">%s</text>
<text y="30" font-size="12" fill="#59636e">%s</text>
`, left, top, p.title, p.detail)
	const barLeft = 120
	largest, y := slices.Max(slices.Collect(maps.Values(values))), 40
	for _, bar := range chartBars {
		value, ok := values[bar.column]
		if !ok {
			continue
		}
		length := max(1, int(barWidth*value/largest))
		rounded, _ := strconv.ParseFloat(fmt.Sprintf("%.3g", value), 64)
		fmt.Fprintf(b, `<text y="%d">%s</text>`, y+14, bar.name)
		fmt.Fprintf(b, `<rect x="%d" y="%d" width="%d" height="18" fill="%s"/>`, barLeft, y, length, bar.colour)
		fmt.Fprintf(b, `<text x="%d" y="%d">%s</text>`+"\n", barLeft+length+6, y+14, show(rounded))
		y += 23
	}
	b.WriteString("</g>\n")
}

// parseMedians returns the medians in the tables of report.write, by label and system. A later table takes precedence.
func parseMedians(tables string) map[string]map[string]float64 {
	rows := map[string]map[string]float64{}
	var head []string
	for line := range strings.Lines(tables) {
		cells := strings.Split(line, "|")
		switch {
		case len(cells) == 1:
			head = nil
		case head == nil:
			head = cells
		case len(cells) == len(head):
			label := strings.TrimSpace(cells[1])
			if rows[label] == nil {
				rows[label] = map[string]float64{}
			}
			parseCells(rows[label], head, cells)
		}
	}
	return rows
}

func parseCells(into map[string]float64, head, cells []string) {
	for _, bar := range chartBars {
		i := slices.Index(head, " "+bar.column+" ")
		if i < 0 {
			continue
		}
		text, _, _ := strings.Cut(strings.TrimSpace(cells[i]), " ")
		if value, err := strconv.ParseFloat(strings.ReplaceAll(text, ",", ""), 64); err == nil {
			into[bar.column] = value
		}
	}
}
