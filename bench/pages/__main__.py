"""`python -m bench.pages`: write the tables of docs/figures/ and of the README from bench/results."""

from bench.pages import compare, connections, cost, failover, marks, scale, visitors, website

if __name__ == "__main__":
    compare.write()
    for page in (connections, cost, failover, scale, visitors, website):
        marks.write(page.PAGE, page.TABLES)
