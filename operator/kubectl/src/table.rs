//! Formats tables in the style of kubectl.

pub(crate) fn format_table<const N: usize>(head: [&str; N], rows: &[[String; N]]) -> String {
    let mut widths = head.map(|name| name.chars().count());
    for row in rows {
        for (width, cell) in widths.iter_mut().zip(row) {
            *width = (*width).max(cell.chars().count());
        }
    }
    let line = |cells: [&str; N]| {
        let cells = cells.iter().zip(widths).map(|(cell, width)| format!("{cell:<width$}   "));
        cells.collect::<String>().trim_end().to_owned() + "\n"
    };
    let rows = rows.iter().map(|row| line(row.each_ref().map(String::as_str)));
    line(head) + &rows.collect::<String>()
}

#[cfg(test)]
mod tests {
    use super::format_table;

    #[test]
    fn columns_are_as_wide_as_their_widest_cell() {
        let rows =
            [["demo".to_owned(), "1".to_owned()], ["ä-much-longer".to_owned(), String::new()]];
        let expected = "NAME            SIZE\ndemo            1\nä-much-longer\n";
        assert_eq!(format_table(["NAME", "SIZE"], &rows), expected);
    }
}
