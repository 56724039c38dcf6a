package console

import (
	"cmp"
	"fmt"
	"html/template"
	"strconv"
	"strings"
)

const chartWidth, chartHeight = 900, 300

// chart draws one or two series as lines on the same scale. about describes it to those who do not see it.
func chart(about string, all ...series) template.HTML {
	top, longest := cmp.Or(peak(all...), 1), 2
	for _, samples := range all {
		longest = max(longest, len(samples))
	}
	var svg strings.Builder
	fmt.Fprintf(&svg, `<svg class="chart" viewBox="0 0 %d %d" preserveAspectRatio="none" role="img" aria-label="%s">`,
		chartWidth, chartHeight, template.HTMLEscapeString(about))
	fmt.Fprintf(&svg, `<path class="line grid" d="M0 0H%[1]dM0 %[2]dH%[1]d"/>`, chartWidth, chartHeight/2)
	for i, samples := range all {
		if len(samples) == 0 {
			continue
		}
		if len(samples) == 1 { // a line needs two points
			samples = series{samples[0], samples[0]}
		}
		points := make([]string, len(samples))
		for j, sample := range samples {
			x := chartWidth - float32(len(samples)-1-j)*chartWidth/float32(longest-1)
			points[j] = strconv.Itoa(int(x)) + "," + strconv.Itoa(int(chartHeight*(1-sample/top)))
		}
		line := strings.Join(points, " ")
		if i == 0 {
			first, _, _ := strings.Cut(points[0], ",")
			fmt.Fprintf(&svg, `<polygon class="area" points="%s,%d %s %d,%d"/>`, first, chartHeight, line, chartWidth, chartHeight)
		}
		fmt.Fprintf(&svg, `<polyline class="line line-%d" points="%s"/>`, i+1, line)
	}
	svg.WriteString("</svg>")
	return template.HTML(svg.String()) //nolint:gosec // its texts are escaped
}

// peak returns the largest sample, which is at the top of a chart.
func peak(all ...series) (top float32) {
	for _, samples := range all {
		for _, sample := range samples {
			top = max(top, sample)
		}
	}
	return top
}
