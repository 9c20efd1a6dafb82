"""Draws the README's bar chart."""

from html import escape
from statistics import median

from measure import Results

WIDTH, MARGIN, BAR_START, BAR_LENGTH, ROW = 760, 20, 280, 385, 26
INK, MUTED, ACCENT, NEUTRAL = "#1f2328", "#59636e", "#2f81f7", "#afb8c1"


def text(x: float, y: float, content: str, style: str = "") -> str:
    return f'<text x="{x:.0f}" y="{y}" {style}>{escape(content.replace("`", ""))}</text>'


def draw(title: str, subtitle: str, groups: dict[str, Results]) -> str:
    """Return an SVG image with a bar for each median and a line for each range."""
    longest = max(one.ms for group in groups.values() for row in group.values() for one in row)
    scale = BAR_LENGTH / longest
    parts = [
        text(MARGIN, 32, title, 'font-size="17" font-weight="bold"'),
        text(MARGIN, 52, subtitle, f'font-size="12" fill="{MUTED}"'),
    ]
    y = 52
    for heading, results in groups.items():
        y += ROW + 8
        parts.append(text(MARGIN, y, heading, 'font-weight="bold"'))
        for name, samples in results.items():
            y += ROW
            times = [sample.ms for sample in samples]
            low, high = BAR_START + scale * min(times), BAR_START + scale * max(times)
            colour = ACCENT if name.startswith("keyhost") else NEUTRAL
            size = f'width="{scale * median(times):.1f}" height="18"'
            parts += [
                text(MARGIN, y, name),
                f'<rect x="{BAR_START}" y="{y - 14}" {size} fill="{colour}"/>',
                f'<path d="M{low:.1f} {y - 5}H{high:.1f}" stroke="{INK}"/>',
                text(high + 8, y, f"{median(times):,.0f} ms"),
            ]
    height = y + MARGIN + 4
    body = "\n".join(parts)
    # The background keeps the text readable on a dark page.
    return f"""<svg xmlns="http://www.w3.org/2000/svg" role="img" width="{WIDTH}" height="{height}"
 viewBox="0 0 {WIDTH} {height}" font-family="Helvetica, Arial, sans-serif" font-size="13" fill="{INK}">
<title>{escape(title)}</title>
<rect width="{WIDTH}" height="{height}" rx="6" fill="#fff"/>
{body}
</svg>
"""
