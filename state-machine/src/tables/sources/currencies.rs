//! What banks and spreadsheets write around a number: a currency, brackets, or a minus at the end.

use std::borrow::Cow;

/// A sign for cents is missing on purpose.
const SIGNS: &str = "$ £ ¥ € ₹ ₽ ₩ ₪ ₺ ₫ ₴ ₦ ₱ ฿ ₸ ₾ ₡ ₲ 円 元 ￥";
/// Any letters before a sign would also admit M€, which is millions.
const OF_COUNTRIES: &str = "A$ AU$ C$ CA$ HK$ MX$ NT$ NZ$ R$ S$ US$ E£ CN¥ JP¥";
const WORDS: &str = "Fr Fr. Ft Kč R RM Rp Rs Rs. SFr. kr kr. lei zł лв. руб. грн";
/// Of ISO 4217. Any three letters would also admit MIO and TSD, which multiply the number.
const CODES: &str = "AED AFN ALL AMD ANG AOA ARS AUD AWG AZN BAM BBD BDT BGN BHD BIF BMD BND BOB BRL BSD BTN BWP BYN BZD CAD CDF CHF \
    CLP CNY COP CRC CUP CVE CZK DJF DKK DOP DZD EGP ERN ETB EUR FJD FKP GBP GEL GHS GIP GMD GNF GTQ GYD HKD HNL HRK HTG HUF IDR ILS \
    INR IQD IRR ISK JMD JOD JPY KES KGS KHR KMF KPW KRW KWD KYD KZT LAK LBP LKR LRD LSL LYD MAD MDL MGA MKD MMK MNT MOP MRU MUR MVR \
    MWK MXN MYR MZN NAD NGN NIO NOK NPR NZD OMR PAB PEN PGK PHP PKR PLN PYG QAR RON RSD RUB RWF SAR SBD SCR SDG SEK SGD SHP SLE SOS \
    SRD SSP STN SYP SZL THB TJS TMT TND TOP TRY TTD TWD TZS UAH UGX USD UYU UZS VES VND VUV WST XAF XCD XCG XOF XPF YER ZAR ZMW ZWG";

/// A cell without what stands around its number.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Bare<'a> {
    /// It still has its separators.
    pub(super) number: Cow<'a, str>,
    pub(super) currency: Option<&'a str>,
}

fn is_currency(word: &str) -> bool {
    let lists = [SIGNS, OF_COUNTRIES, WORDS, CODES];
    lists.iter().flat_map(|list| list.split(' ')).any(|it| it == word)
}

fn is_sign(letter: char) -> bool {
    "+-\u{2212}\u{2013}()".contains(letter)
}

/// Returns `None` for a cell with other words, two currencies or two signs.
pub(super) fn bare(cell: &str) -> Option<Bare<'_>> {
    let is_digit = |it: char| it.is_ascii_digit();
    let (before, number, after) =
        if let Some((first, last)) = cell.find(is_digit).zip(cell.rfind(is_digit)) {
            // The point of ".50" belongs to the number, but not that of "Fr.50".
            let before = &cell[..first];
            let before = before
                .strip_suffix(['.', ','])
                .filter(|it| !it.ends_with(char::is_alphabetic))
                .unwrap_or(before);
            let end = if [".", ","].contains(&&cell[last + 1..]) { cell.len() } else { last + 1 };
            (before, &cell[before.len()..end], &cell[end..])
        } else {
            // The accounting format of spreadsheets shows zero as a dash beside the currency.
            let currency = cell.strip_prefix('-').or_else(|| cell.strip_suffix('-'))?.trim();
            return is_currency(currency)
                .then(|| Bare { number: "0".into(), currency: Some(currency) });
        };

    let words = |side| str::split(side, |it: char| is_sign(it) || it.is_whitespace());
    let mut words = words(before).chain(words(after)).filter(|word| !word.is_empty());
    let currency = words.next();
    if words.next().is_some() || currency.is_some_and(|word| !is_currency(word)) {
        return None;
    }

    let signs = |side: &str| side.chars().filter(|it| is_sign(*it)).collect::<String>();
    let is_negative = match (signs(before).as_str(), signs(after).as_str()) {
        ("", "" | "+") | ("+", "") => false,
        // An invoice in Japan ends its amount with a dash.
        ("", _) if currency.is_some_and(|word| word.contains(['¥', '￥', '円'])) => return None,
        ("(", ")") | ("-" | "\u{2212}" | "\u{2013}", "") | ("", "-" | "\u{2212}") => true,
        _ => return None,
    };
    let number = if is_negative { format!("-{number}").into() } else { number.into() };
    Some(Bare { number, currency })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_sign_and_one_currency_can_stand_on_either_side() {
        for (cell, number, currency) in [
            ("-$30.50", "-30.50", Some("$")),
            ("$-30.50", "-30.50", Some("$")),
            ("($1,030.50)", "-1,030.50", Some("$")),
            ("US$ (30.50)", "-30.50", Some("US$")),
            ("-30,50\u{a0}€", "-30,50", Some("€")),
            ("30,50- EUR", "-30,50", Some("EUR")),
            ("30,50+", "30,50", None),
            ("Fr.50", "50", Some("Fr.")),
            ("1 234,50 kr.", "1 234,50", Some("kr.")),
            ("$.50", ".50", Some("$")),
            ("5.", "5.", None),
            ("-1.5E-3", "-1.5E-3", None),
            ("$ -", "0", Some("$")),
        ] {
            assert_eq!(bare(cell), Some(Bare { number: number.into(), currency }), "{cell}");
        }
    }

    /// "30,-" is 30, and no debt.
    #[test]
    fn anything_that_could_change_the_value_is_no_number() {
        for cell in [
            "-", "(-5)", "-5-", "(5", "5)", "5 MIO", "5k", "5 M€", "¥500-", "5 %", "5¢", "5 CR",
            "$5 USD", "30,-", "Fr. 30.-", "€",
        ] {
            assert_eq!(bare(cell), None, "{cell}");
        }
    }
}
