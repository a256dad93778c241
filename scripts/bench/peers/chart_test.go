package main

import (
	"encoding/xml"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestChartShowsTheMediansToScale(t *testing.T) {
	r := newReport()
	for _, rate := range []float64{1000, 9000, 20_000} {
		r.add(ourName, wideLabel, "records/s", more, rate)
	}
	r.add(floorName, wideLabel, "records/s", more, 27_000)
	r.notes = "\n| Kafka, pass by pass | warm-up | measured |\n|---|---|---|\n| " + wideLabel + " | 1 | 2 |\n"
	var tables strings.Builder
	r.write(&tables, []string{ourName, kafkaName, floorName})
	path := filepath.Join(t.TempDir(), "chart.svg")
	if err := writeChart(path, tables.String()); err != nil {
		t.Fatal(err)
	}
	svg, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	type bar struct {
		Width int `xml:"width,attr"`
	}
	var got struct {
		Texts []string `xml:"g>text"`
		Bars  []bar    `xml:"g>rect"`
	}
	if err := xml.Unmarshal(svg, &got); err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(got.Texts[2:], []string{"Flotilla", "9,000", "Baseline", "27,000"}) ||
		!slices.Equal(got.Bars, []bar{{barWidth / 3}, {barWidth}}) {
		t.Errorf("the chart has %+v", got)
	}
}
