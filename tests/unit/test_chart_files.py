"""The chart's version. tests/chart renders the chart."""

import yaml

from tests.chart.helm import CHART
from vipring import __version__


def test_the_chart_has_the_version_of_the_package() -> None:
    chart = yaml.safe_load((CHART / "Chart.yaml").read_text())
    assert (chart["version"], chart["appVersion"]) == (__version__, f"v{__version__}")
