"""Markdown tables of the recorded runs."""

from statistics import median

from faults import TABLES

SETUPS = {"quorate": "quorate", "baseline": "baseline", "pinned": "pinned VIP", "manual": "quorate and HAProxy",
          "keepalived": "keepalived and HAProxy", "tuned": "keepalived and HAProxy, tuned"}
# The heading and the number of decimals of each figure.
FIGURES = {
    "gap": ("write gap, s", 2), "failed": ("failed writes", 0), "resets": ("resets", 0), "moves": ("moves", 0),
    "two": ("two holders, s", 1), "lost": ("leases lost", 0), "back": ("all watches back, s", 1),
    "relists": ("relists, %", 0), "connections": ("new connections", 0),
}
COLUMNS = {
    "partial": ["gap", "failed", "resets", "moves", "two"],
    "few": ["gap", "failed", "moves"],
    "many": ["gap", "failed", "moves", "lost", "back", "relists", "connections"],
}


def select(runs, **wanted):
    return [run for run in runs if wanted.items() <= run.items()]


def cell(runs, figure):
    values, decimals = [run[figure] for run in runs], FIGURES[figure][1]
    return f"{median(values):.{decimals}f} / {max(values):.{decimals}f}"


def rows(table, runs):
    has_ratio = bool(select(runs, setup="baseline"))
    headings = [FIGURES[figure][0] for figure in COLUMNS[table]] + ["gap to baseline's"] * has_ratio
    yield ["fault", "set-up", *headings, "runs"]
    yield ["---"] * (len(headings) + 3)
    for name, fault in TABLES[table].items():
        title, baseline = fault.title, [run["gap"] for run in select(runs, fault=name, setup="baseline")]
        for setup, label in SETUPS.items():
            if own := select(runs, fault=name, setup=setup):
                ratio = f"{median(run['gap'] for run in own) / median(baseline):.2f}" if baseline else ""
                cut_short = len(select(own, recovered=False))
                count = f"{len(own)}, {cut_short} not recovered" if cut_short else str(len(own))
                yield [title, label, *(cell(own, figure) for figure in COLUMNS[table]), *[ratio] * has_ratio, count]
                title = ""


def show(runs):
    for table, nodes, hosts in dict.fromkeys((run["table"], run["nodes"], run["hosts"]) for run in runs):
        print(f"\n{table}: {nodes} nodes at {hosts} addresses, median / worst\n")
        for cells in rows(table, select(runs, table=table, nodes=nodes, hosts=hosts)):
            print(f"| {' | '.join(cells)} |")
